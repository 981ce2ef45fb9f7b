/* Who has which bytes: volume servers in racks in data centers, and every volume with its replicas.
 *
 * Built from heartbeats alone, kept in memory, owned by the master's loop: no lock.  A report, a lookup and an assign cost
 * about the same however many servers and volumes there are (master/DESIGN.md).  So some sums are kept beside the sets; they stay
 * right because servers and replicas are changed only by the calls here. */
#ifndef DFS_MASTER_TOPOLOGY_TOPOLOGY_H
#define DFS_MASTER_TOPOLOGY_TOPOLOGY_H

#include <stdbool.h>
#include <stdint.h>

#include "master/topology/data_node.h"
#include "master/topology/volume_room.h"
#include "needle/bytes.h"
#include "needle/collection.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"
#include "net/cluster/id_table.h"
#include "net/cluster/vacuum_backoff.h"

struct disk_entry;
struct volume_layout;

#define DEFAULT_DATA_CENTER "DefaultDataCenter"
#define DEFAULT_RACK "DefaultRack"

/* What one server says of its replica. */
struct volume_report {
    uint32_t id;
    struct bytes collection;
    struct replica_placement placement;
    struct ttl ttl;
    uint8_t version;
    uint64_t size_bytes, file_count, delete_count, deleted_bytes;
    bool read_only, can_delete; /* can_delete: though read-only */
    uint32_t compact_revision;
    int64_t modified_s;
    uint32_t disk_id;
    uint8_t disk_type; /* a number of topology.disk_types */
    uint32_t digest; /* of the message that said all this; 0: it came in another way */
    bool late;  /* it is no part of what its server had when it came */
    bool fresh; /* just made: a full heartbeat that does not name it yet may still be on its way */
};

struct replica {
    struct data_node *node;
    uint64_t size_bytes, file_count, delete_count, deleted_bytes;
    struct disk_entry *disk_entry; /* that it stands in while the volume is writable; or NULL */
    uint32_t entry_pos : 24;       /* below TOPOLOGY_VOLUMES_MAX */
    uint32_t disk_type : 8;
    uint32_t modified_s;
    uint16_t compact_revision; /* as wide as in a superblock */
    uint16_t disk_id;
    uint32_t digest;    /* of its last report, while that is what we hold */
    uint32_t seen_seq;  /* node->heartbeat_seq of the last full heartbeat that named it, or that may miss it */
    struct replica_placement placement; /* as this replica has it: replicas are configured anew one after the other */
    bool read_only : 1, can_delete : 1; /* can_delete: though read-only */
    bool located : 1;                   /* its server has told disk_id */
    bool outdated : 1;                  /* its numbers are from before another replica came late */
    bool came_late : 1;                 /* after its server had named all that it had */
    bool outside : 1;                   /* by_set: clients are not to be told of it */
    bool told : 1;                      /* on_location() has been */
};

/* Ids handed out for a volume that no report has shown used. */
struct volume_due {
    struct volume_room room;
    struct topo_volume *volume;
    LIST_ENTRY(volume_due) entry;
};

/* What work on a volume leaves with it. */
struct volume_work {
    uint32_t volume_id;
    const char *taken_as;                  /* why a job keeps writes from it, a static text; or NULL */
    struct vacuum_backoff *vacuum_backoff; /* while its vacuum fails, else NULL; freed with the volume */
};

/* There may be millions, so what few of them need is allocated apart. */
struct topo_volume {
    uint32_t id;
    uint32_t replica_count;
    uint32_t stale; /* number of a server: see topo_volume_is_stale(); or 0 */
    uint8_t version;
    uint8_t inline_count;           /* of inline_replicas */
    uint8_t inside_count;           /* by_set: replicas that are not outside; they stand first */
    bool writable : 1;              /* counted in layout->writable_count, and its named replicas stand in lanes */
    bool nearly_full : 1;           /* counted in layout->nearly_full_count */
    bool by_set : 1;                /* its replica set says which replicas count, not their sizes */
    bool incomplete : 1;            /* by_set: a write would not reach all that it needs */
    struct volume_layout *layout;
    struct replica *replicas;       /* inline_replicas, until there are more */
    struct volume_due *due;         /* or NULL */
    struct topo_volume *next;       /* hash chain */
    struct replica inline_replicas[];
};

/* The replica sets; zeroed without any. */
struct topology_sets {
    /* Sets by_set, incomplete, and each replica's outside. */
    void (*judge)(void *arg, struct topo_volume *v);
    /* A replica has come, gone, or become another kind.  It only takes a note. */
    void (*on_replicas)(void *arg, uint32_t volume_id);
    void *arg;
};

struct topology {
    struct data_node *nodes;      /* known since start, up or down */
    struct data_node **node_array; /* the same, and a NULL */
    uint32_t node_count, nodes_up, nodes_away, nodes_loading;
    void *urls, *uuids;           /* tsearch() trees of data_node.url and node_uuid.text */
    struct data_node *rejected;   /* those of which a replica was ever rejected */
    struct topo_volume **buckets;
    uint32_t bucket_count, volume_count;
    struct id_table work;           /* of volume_work */
    struct volume_layout **layouts; /* hash table of chains */
    uint32_t layout_count;
    struct disk_types disk_types;
    uint64_t size_limit_bytes;
    /* A replica that clients are told of appeared (added) or went; may be NULL. */
    void (*on_location)(void *arg, struct data_node *node, uint32_t volume_id, bool added);
    void *arg;
    struct topology_sets sets;
};

/* For frequent walks whose order does not matter: several times faster than the list, where each step waits for memory. */
#define TOPOLOGY_FOREACH_NODE(n, t) for (struct data_node **n##_at = (t)->node_array, *(n); ((n) = *n##_at) != NULL; n##_at++)

#define TOPOLOGY_LAYOUT_BUCKETS 1024u
/* Bounds of what heartbeats can make us remember. */
#define TOPOLOGY_NODES_MAX 65536u
#define TOPOLOGY_VOLUMES_MAX 16777216u
/* A layout is made when someone asks for a name; when there are more than the first number, those without volumes go again. */
#define TOPOLOGY_LAYOUTS_KEPT 1024u
#define TOPOLOGY_LAYOUTS_MAX 65536u

/* Empty.  DFS_ENOMEM. */
int topology_init(struct topology *t, uint64_t size_limit_bytes);
void topology_release(struct topology *t);

/* By "host:port", up or down; NULL. */
struct data_node *topology_node_at(struct topology *t, struct bytes url);
/* The same, or by its own name; walks all nodes for that. */
struct data_node *topology_find_node(struct topology *t, struct bytes url);
/* Finds or makes.  DFS_ENOMEM, DFS_ENOSPC. */
int topology_node(struct topology *t, const struct addr *addr, struct data_node **out);
/* Another node that is up and has one of these directories; NULL. */
struct data_node *topology_uuid_owner(struct topology *t, const struct data_node *but, struct bytes uuid);
/* The node, which is down, has come.  Its names may be changed until it reports a volume. */
void topology_node_up(struct topology *t, struct data_node *n);
/* Its directories, copied; texts that are no uuids or have an owner are left out.  Without memory it has none. */
void topology_set_uuids(struct topology *t, struct data_node *n, char *const *uuids, size_t count);
/* Whether the node, which is up, has volumes that it has not named yet. */
void topology_set_loading(struct topology *t, struct data_node *n, bool loading);
/* The node is gone: its replicas too. */
void topology_node_down(struct topology *t, struct data_node *n);

/* NULL when no server has reported it. */
struct topo_volume *topology_find(struct topology *t, uint32_t volume_id);
/* One replica on one node: added or updated.  DFS_ENOMEM, DFS_EINVAL (no name of a collection), DFS_ENOSPC; DFS_EEXIST: it is no
 * replica of the volume that we know by that id, see n->rejected. */
int topology_report(struct topology *t, struct data_node *n, const struct volume_report *r);
/* The node has it no longer. */
void topology_forget(struct topology *t, struct data_node *n, uint32_t volume_id);
/* After a full heartbeat: what it did not name is gone. */
void topology_full_heartbeat_done(struct topology *t, struct data_node *n);
/* Once a heartbeat interval: halves what the unused ids of its volumes are expected to bring. */
void topology_decay(struct data_node *n);

/* Takes what was learnt of a replica in another way than by a report.  `to` is a replica of it with other numbers or flags. */
void topology_amend(struct topology *t, struct topo_volume *v, const struct replica *to);
/* Call it after changing what decides whether the volume takes writes. */
void topology_refresh(struct topology *t, struct topo_volume *v);
/* The same for what sets.judge() goes by. */
void topology_relist(struct topology *t, struct topo_volume *v);

/* The replica on that node, or NULL; valid until a replica of the volume comes or goes. */
struct replica *topo_volume_replica(struct topo_volume *v, const struct data_node *n);
/* Clients are told of as many replicas as its placement asks for: those that stand first.  Further ones, of a directory that was
 * copied or a volume on its way to another server, get no writes, and would answer with what is out of date.  With by_set they are
 * told of the full members, and there may be none. */
uint32_t topo_volume_named(const struct topo_volume *v);
bool topo_volume_names(const struct topo_volume *v, const struct data_node *n);
/* Whether a replica that was once one too many stands in for a newer one that is away. */
bool topo_volume_is_stale(const struct topo_volume *v);
/* Zeros for most volumes. */
struct volume_work topo_volume_work(const struct topo_volume *v);
/* DFS_ENOMEM, but only where it was zeros and is not to be. */
int topo_volume_set_work(struct topo_volume *v, struct volume_work to);
/* Its files less the overwritten and the deleted ones, which file_count has until a vacuum. */
uint64_t replica_live_files(const struct replica *r);
/* Greatest size that a replica reports. */
uint64_t topo_volume_size(const struct topo_volume *v);

/* What is stored in volumes, without deleted records.  SeaweedFS counts the bytes of every replica, but each file once. */
struct topo_usage {
    uint64_t bytes;       /* in the replica that has most */
    uint64_t all_bytes;   /* in all replicas */
    uint64_t disk_bytes;  /* of the replicas' files, with what is deleted */
    uint64_t limit_bytes; /* what all replicas may take */
    uint64_t files;
    uint64_t deleted_files, deleted_bytes; /* in the first replica */
    uint64_t volumes, copies;
};
/* Of one collection, or of all (NULL); on all disks, or on those of one type.  Walks the layouts, not the volumes. */
struct topo_usage topology_usage(struct topology *t, const char *collection);
struct topo_usage topology_usage_on(struct topology *t, const char *collection, uint8_t disk_type);

/* Sums over nodes that are up.  Walks all nodes. */
struct topology_sums {
    uint32_t nodes_up, nodes_down;
    uint64_t max_volumes, free_slots, volumes;
};
void topology_sums(const struct topology *t, struct topology_sums *out);
/* The same with the slots and volumes of one disk type. */
void topology_sums_on(const struct topology *t, uint8_t disk_type, struct topology_sums *out);

/* Whether n is the first server that is up, in the list of nodes, in its data center or in its rack.  So each place can be
 * visited once without a list of places. */
bool topology_first_of_data_center(const struct data_node *n);
bool topology_first_of_rack(const struct data_node *n);

/* Calls fn, which must not add or remove volumes, for the next thousand or so.  *cursor begins at 0; false: all have been seen.
 * Anything may change between calls: a volume that is there all the time is met at least once. */
bool topology_scan(struct topology *t, uint32_t *cursor, void (*fn)(struct topo_volume *v, void *arg), void *arg);

#endif
