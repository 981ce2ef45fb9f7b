/* The cluster's topology: volume servers in racks in data centers, and every volume with its replicas.
 *
 * Built from heartbeats alone, kept in memory, owned by the master's loop: no lock.  A report, a lookup and an assign cost
 * about the same however many servers and volumes there are (master/DESIGN.md).  So some sums are kept beside the sets; they stay
 * right because servers and replicas are changed only by the calls here. */
#ifndef DFS_MASTER_TOPOLOGY_TOPOLOGY_H
#define DFS_MASTER_TOPOLOGY_TOPOLOGY_H

#include <stdint.h>

#include "master/topology/data_node.h"
#include "master/topology/volume_room.h"
#include "needle/bytes.h"
#include "needle/collection.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"
#include "net/cluster/collection_role.h"
#include "net/cluster/id_table.h"
#include "net/cluster/vacuum_backoff.h"

struct collection_totals;
struct disk_entry;
struct volume_layout;

#define DEFAULT_DATA_CENTER "DefaultDataCenter"
#define DEFAULT_RACK "DefaultRack"

/* One server's report of its replica. */
struct volume_report {
    uint32_t id;
    struct bytes collection;
    struct replica_placement placement;
    struct ttl ttl;
    uint8_t version;
    uint64_t size_bytes, file_count, delete_count, deleted_bytes;
    uint64_t hole_bytes;        /* the part of deleted_bytes that takes no space */
    uint64_t coded_bytes;       /* on disk, if it has stubs; else 0 */
    bool read_only, can_delete; /* can_delete: though read-only */
    uint32_t compact_revision;
    int64_t modified_s;
    uint64_t last_put_s; /* 0: not reported */
    uint32_t disk_id;
    uint8_t disk_type; /* a number of topology.disk_types */
    uint32_t digest;   /* of the heartbeat message; 0 if it came another way */
    bool late;         /* the server did not have it when it registered */
    bool fresh;        /* just created: a full heartbeat without it may still be in flight */
};

struct replica {
    struct data_node *node;
    uint64_t size_bytes, deleted_bytes; /* a stub counts as its whole record */
    uint64_t file_count : 48;
    uint64_t hole_share : 16; /* of deleted_bytes, where UINT16_MAX is all: replica_hole_bytes() */
    uint32_t delete_count;
    uint32_t coded_kib;            /* on disk, if it has stubs; else 0 */
    struct disk_entry *disk_entry; /* where it is indexed while the volume is writable; or NULL */
    uint32_t entry_pos : 24;       /* below TOPOLOGY_VOLUMES_MAX */
    uint32_t disk_type : 8;
    uint32_t modified_s;
    uint16_t compact_revision; /* as wide as in a superblock */
    uint16_t disk_id : 14;
    bool was_reconfigured : 1; /* its placement has changed since its server registered */
    bool bypassed : 1;  /* it is low on space, and puts go on without it */
    uint32_t digest;    /* of its last report, while that is what we hold */
    uint32_t seen_seq;  /* node->heartbeat_seq of the last full heartbeat that listed it or may omit it */
    struct replica_placement placement; /* this replica's setting: replicas are reconfigured one by one */
    bool read_only : 1, can_delete : 1; /* can_delete: though read-only */
    bool located : 1;                   /* its server has reported disk_id */
    bool outdated : 1;                  /* its counts predate the late arrival of another replica */
    bool came_late : 1;                 /* it appeared after its server had listed all its volumes */
    bool outside : 1;                   /* by_set: clients are not to be told of it */
    bool told : 1;                      /* on_location() was called for it */
};

/* Assigned ids of a volume that no report has shown as written yet. */
struct volume_due {
    struct volume_room room;
    struct topo_volume *volume;
    LIST_ENTRY(volume_due) entry;
};

/* The state that jobs attach to a volume. */
struct volume_work {
    uint32_t volume_id;
    uint32_t last_put_s;                   /* as a listed replica last reported it, if there are several disk types; or 0 */
    const char *taken_as;                  /* why a job keeps writes from it, a static text; or NULL */
    struct vacuum_backoff *vacuum_backoff; /* while its vacuum fails, else NULL; freed with the volume */
};

/* There may be millions, so rarely needed state is allocated separately. */
struct topo_volume {
    uint32_t id;
    uint32_t replica_count;
    uint32_t stale; /* number of a server: see topo_volume_is_stale(); or 0 */
    uint8_t version;
    uint8_t inline_count;           /* of inline_replicas */
    uint8_t inside_count;           /* by_set: replicas that are not outside; they come first */
    bool writable : 1;              /* counted in layout->writable_count, with its listed replicas in a disk_index */
    bool nearly_full : 1;           /* counted in layout->nearly_full_count */
    bool counted_degraded : 1;      /* counted in layout->degraded_count */
    bool by_set : 1;                /* its replica set says which replicas count, not their sizes */
    bool incomplete : 1;            /* by_set: a member is missing, or there are fewer members than the volume wants */
    bool degraded : 1;              /* it accepts puts although replicas are missing, or are on servers that assigns avoid */
    bool lacks_space : 1;           /* by_set: a member is low on space, and puts cannot do without it */
    bool coded : 1;                 /* the log lists a shard set for it */
    struct volume_layout *layout;
    struct replica *replicas;       /* inline_replicas, until there are more */
    struct volume_due *due;         /* or NULL */
    struct topo_volume *next;       /* hash chain */
    struct replica inline_replicas[];
};

/* The replica sets; zeroed without any. */
struct topology_sets {
    /* Sets by_set, incomplete, degraded, lacks_space, coded, and each replica's outside and bypassed. */
    void (*judge)(void *arg, struct topo_volume *v);
    /* A replica was added, removed or has changed its kind.  Must only record that. */
    void (*on_replicas)(void *arg, uint32_t volume_id);
    /* Whether the log has a managed set with several members for that volume; *out is then its replication. */
    bool (*replication)(void *arg, const struct topo_volume *v, struct replica_placement *out);
    void *arg;
};

struct topology {
    struct data_node *nodes;      /* known since start, up or down */
    struct data_node **node_array; /* the same, and a NULL */
    uint32_t node_count, nodes_up, nodes_away, nodes_loading;
    uint32_t nodes_slow; /* those with is_slow */
    void *urls, *uuids;           /* tsearch() trees of data_node.url and node_uuid.text */
    struct data_node *rejected;   /* those of which a replica was ever rejected */
    struct topo_volume **buckets;
    uint32_t bucket_count, volume_count;
    uint32_t greatest_id;           /* of all volumes that it has ever had */
    struct id_table work;           /* of volume_work */
    struct volume_layout **layouts; /* hash table of chains */
    uint32_t layout_count;
    struct collection_totals **collections; /* by name: collection_totals.h */
    uint32_t collection_count, collection_cap;
    struct disk_types disk_types;
    uint64_t size_limit_bytes;
    struct gateway_collections gateway_collections; /* borrowed from the replicated state */
    /* A replica that clients are told of appeared (added) or went; may be NULL. */
    void (*on_location)(void *arg, struct data_node *node, uint32_t volume_id, bool added);
    void *arg;
    struct topology_sets sets;
};

/* A walk prefetches the server that is this far ahead, so node_array ends with as many more NULLs. */
#define TOPOLOGY_NODES_AHEAD 8u
/* For frequent walks whose order does not matter: several times faster than the list, where each step waits for memory. */
#define TOPOLOGY_FOREACH_NODE(n, t)                                                                                                \
    for (struct data_node **n##_at = (t)->node_array, *(n); ((n) = *n##_at) != NULL;                                               \
         data_node_prefetch(n##_at++[TOPOLOGY_NODES_AHEAD]))

#define TOPOLOGY_LAYOUT_BUCKETS 1024u
/* Limits on the memory that heartbeats can make us use. */
#define TOPOLOGY_NODES_MAX 65536u
#define TOPOLOGY_VOLUMES_MAX 16777216u
/* A layout is created on request.  Beyond TOPOLOGY_LAYOUTS_KEPT, those without volumes are freed again. */
#define TOPOLOGY_LAYOUTS_KEPT 1024u
#define TOPOLOGY_LAYOUTS_MAX 65536u

/* Empty.  DFS_ENOMEM. */
int topology_init(struct topology *t, uint64_t size_limit_bytes);
void topology_release(struct topology *t);

static inline enum collection_role topology_collection_role(const struct topology *t, const char *collection)
{
    return collection_role_of(collection, t->gateway_collections);
}

/* By "host:port", up or down; NULL. */
struct data_node *topology_node_at(struct topology *t, struct bytes url);
/* The same, or by its own name; walks all nodes for that. */
struct data_node *topology_find_node(struct topology *t, struct bytes url);
/* The server that a user means by `name`, as topology_find_node() takes it.  A name that a server has given itself wins
 * over a host of that name.  The result is `name`, or a view of `buffer`. */
struct bytes topology_resolve_name(struct topology *t, struct bytes name, char buffer[ADDR_TEXT_MAX]);
/* Finds or makes.  DFS_ENOMEM, DFS_ENOSPC. */
int topology_node(struct topology *t, const struct addr *addr, struct data_node **out);
/* Another node that is up and has one of these directories; NULL. */
struct data_node *topology_uuid_owner(struct topology *t, const struct data_node *but, struct bytes uuid);
/* Marks a node that was down as up.  Its names may be changed until it reports a volume. */
void topology_node_up(struct topology *t, struct data_node *n);
/* Copies the uuids of its directories, skipping invalid ones and those that have an owner.  If out of memory it has none. */
void topology_set_uuids(struct topology *t, struct data_node *n, char *const *uuids, size_t count);
/* Sets whether the node, which is up, has volumes that it has not listed yet. */
void topology_set_loading(struct topology *t, struct data_node *n, bool loading);
/* Marks the node as down, and removes its replicas. */
void topology_node_down(struct topology *t, struct data_node *n);

/* NULL when no server has reported it. */
struct topo_volume *topology_find(struct topology *t, uint32_t volume_id);
/* Adds or updates one replica.  DFS_ENOMEM, DFS_EINVAL (invalid collection name), DFS_ENOSPC; DFS_EEXIST: it is not a replica of
 * the volume known by that id, see n->rejected. */
int topology_report(struct topology *t, struct data_node *n, const struct volume_report *r);
/* The node has it no longer. */
void topology_forget(struct topology *t, struct data_node *n, uint32_t volume_id);
/* After a full heartbeat: removes the replicas that it did not list. */
void topology_full_heartbeat_done(struct topology *t, struct data_node *n);
/* Call once per heartbeat interval: halves the bytes expected from the unused ids of its volumes. */
void topology_decay(struct data_node *n);

/* Updates a replica outside a report.  `to` is a copy of its struct with other counts or flags. */
void topology_amend(struct topology *t, struct topo_volume *v, const struct replica *to);
/* Call it after changing what decides whether the volume takes writes. */
void topology_refresh(struct topology *t, struct topo_volume *v);
/* The same after changing what sets.judge() depends on. */
void topology_relist(struct topology *t, struct topo_volume *v);

/* The replica on that node, or NULL; valid until a replica of the volume comes or goes. */
struct replica *topo_volume_replica(struct topo_volume *v, const struct data_node *n);
/* The number of replicas that clients are told of: the first ones, as many as the placement asks for.  Further ones, from a
 * copied directory or a move in progress, get no writes and would serve stale data.  With by_set, clients are told of the full
 * members, of which there may be none. */
uint32_t topo_volume_named(const struct topo_volume *v);
bool topo_volume_names(const struct topo_volume *v, const struct data_node *n);
/* Whether a formerly surplus replica is standing in for a newer one that is offline. */
bool topo_volume_is_stale(const struct topo_volume *v);
/* Zeros for most volumes. */
struct volume_work topo_volume_work(const struct topo_volume *v);
/* DFS_ENOMEM, but only when it changes from zeros to something else. */
int topo_volume_set_work(struct topo_volume *v, struct volume_work to);
/* Its files less the overwritten and the deleted ones, which file_count has until a vacuum. */
uint64_t replica_live_files(const struct replica *r);
/* Whether its numbers are those of a heartbeat, and not the master's estimate, as after a vacuum. */
bool replica_is_as_reported(const struct replica *r);
/* The part of its deleted bytes that is punched out. */
uint64_t replica_hole_bytes(const struct replica *r);
/* The space that it takes on its disk, which is less than its size if it has holes or stubs. */
uint64_t replica_disk_bytes(const struct replica *r);
/* The space that a backfill of it takes, which leaves out the deleted records. */
uint64_t replica_weight(const struct replica *r);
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
    uint64_t volumes, replicas;
};
/* Of one collection, or of all (NULL); on all disks, or on those of one type.  Walks the layouts, not the volumes. */
struct topo_usage topology_usage(struct topology *t, const char *collection);
struct topo_usage topology_usage_on(struct topology *t, const char *collection, uint8_t disk_type);

/* Sums over nodes that are up.  Walks all nodes. */
struct topology_sums {
    uint32_t nodes_up;
    uint64_t max_volumes, free_slots, volumes;
};
void topology_sums(const struct topology *t, struct topology_sums *out);
/* The same with the slots and volumes of one disk type. */
void topology_sums_on(const struct topology *t, uint8_t disk_type, struct topology_sums *out);

/* Whether n is the first server in the node list that is up in its data center, or in its rack.  This lets a caller visit each
 * of those once without a list of them. */
bool topology_first_of_data_center(const struct data_node *n);
bool topology_first_of_rack(const struct data_node *n);

/* The least id that is not below volume_id among the volumes that share its hash bucket; 0 if there is none.  Any bucket_count
 * consecutive ids cover all buckets. */
uint32_t topology_least_in_bucket(const struct topology *t, uint32_t volume_id);
/* Calls fn, which must not add or remove volumes, for the next thousand or so.  *cursor begins at 0; false: all have been seen.
 * Anything may change between calls: a volume that is there all the time is met at least once. */
bool topology_scan(struct topology *t, uint32_t *cursor, void (*fn)(struct topo_volume *v, void *arg), void *arg);

#endif
