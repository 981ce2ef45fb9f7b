/* Who has which bytes: volume servers in racks in data centers, and every volume with its replicas.
 *
 * Built from heartbeats alone, kept in memory, owned by the master's loop: no lock.  Counters are derived from the sets, never kept
 * beside them, so they cannot drift. */
#ifndef DFS_MASTER_TOPOLOGY_TOPOLOGY_H
#define DFS_MASTER_TOPOLOGY_TOPOLOGY_H

#include <stdbool.h>
#include <stdint.h>

#include "master/topology/data_node.h"
#include "master/topology/vacuum_backoff.h"
#include "master/topology/volume_room.h"
#include "needle/bytes.h"
#include "needle/collection.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"

struct job;
struct volume_layout;

#define DEFAULT_DATA_CENTER "DefaultDataCenter"
#define DEFAULT_RACK "DefaultRack"

/* What one server says of its copy. */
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
    bool fresh; /* just made: a full beat that does not name it yet may still be on its way */
};

struct replica {
    struct data_node *node;
    uint64_t size_bytes, file_count, delete_count, deleted_bytes;
    bool read_only, can_delete; /* can_delete: though read-only */
    struct replica_placement placement; /* as this copy has it: copies are configured anew one after the other */
    uint32_t compact_revision;
    int64_t modified_s;
    uint32_t disk_id;
    uint64_t seen_beat; /* node->beat_seq of the last full beat that named it, or that may miss it */
};

struct topo_volume {
    uint32_t id;
    uint8_t version;
    struct volume_layout *layout;
    struct replica *replicas;
    uint32_t replica_count, replica_cap;
    const struct job *job;        /* that has taken it (job.h), or NULL */
    const struct data_node *behind; /* whose copy, once one too many, stands in for a newer one that is away; or NULL */
    struct vacuum_backoff vacuum_backoff;
    int32_t writable_index;       /* in layout->writable, or -1 */
    const struct data_node *lane_node; /* the disk location that it is handed out under while it is writable */
    uint32_t lane_disk_id;
    struct volume_room room;      /* ids handed out since the last report */
    struct topo_volume *next;     /* hash chain */
};

struct topology {
    struct data_node *nodes;      /* known since start, up or down */
    uint32_t node_count;
    struct topo_volume **buckets;
    uint32_t bucket_count, volume_count;
    struct volume_layout **layouts; /* hash table of chains */
    uint32_t layout_count;
    uint64_t size_limit_bytes;
    /* A replica that clients are told of appeared (added) or went; may be NULL. */
    void (*on_location)(void *arg, struct data_node *node, uint32_t volume_id, bool added);
    void *arg;
};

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
struct data_node *topology_find_node(struct topology *t, struct bytes url);
/* Finds or makes.  DFS_ENOMEM, DFS_ENOSPC. */
int topology_node(struct topology *t, const struct addr *addr, struct data_node **out);
/* Another node that is up and has one of these folders; NULL. */
struct data_node *topology_uuid_owner(struct topology *t, const struct data_node *but, struct bytes uuid);
/* The node is gone: its replicas too. */
void topology_node_down(struct topology *t, struct data_node *n);

/* NULL when no server has reported it. */
struct topo_volume *topology_find(struct topology *t, uint32_t volume_id);
/* One copy on one node: added or updated.  DFS_ENOMEM, DFS_EINVAL (no name of a collection), DFS_ENOSPC; DFS_EEXIST: it is no copy
 * of the volume that we know by that id, see n->refused. */
int topology_report(struct topology *t, struct data_node *n, const struct volume_report *r);
/* The node has it no longer. */
void topology_forget(struct topology *t, struct data_node *n, uint32_t volume_id);
/* After a full beat: what it did not name is gone. */
void topology_full_beat_done(struct topology *t, struct data_node *n);

/* Call it after changing what decides whether the volume takes writes. */
void topology_refresh(struct topology *t, struct topo_volume *v);

/* The copy on that node, or NULL; valid until a replica of the volume comes or goes. */
struct replica *topo_volume_replica(struct topo_volume *v, const struct data_node *n);
/* Clients are told of as many copies as its placement asks for: those that stand first.  Further ones, of a folder that was copied
 * or a volume on its way to another server, get no writes, and would answer with what is out of date. */
uint32_t topo_volume_named(const struct topo_volume *v);
bool topo_volume_names(const struct topo_volume *v, const struct data_node *n);
/* Greatest size that a replica reports. */
uint64_t topo_volume_size(const struct topo_volume *v);

/* What is stored in a volume, without deleted records.  SeaweedFS counts the bytes of every copy, but each file once. */
struct topo_usage {
    uint64_t bytes;       /* in the copy that has most */
    uint64_t all_bytes;   /* in all copies */
    uint64_t disk_bytes;  /* of the copies' files, with what is deleted */
    uint64_t limit_bytes; /* what all copies may take */
    uint64_t files;
};
/* Adds the volume's to the sums. */
void topo_volume_add_usage(const struct topology *t, const struct topo_volume *v, struct topo_usage *sums);

/* Sums over nodes that are up. */
struct topology_sums {
    uint32_t nodes_up, nodes_down;
    uint64_t max_volumes, free_slots, volumes;
    uint64_t spare_slots; /* free ones for growths that could wait, too */
};
void topology_sums(const struct topology *t, struct topology_sums *out);

/* Whether n is the first server that is up, in the order of t->nodes, in its data center or in its rack.  So each place can be
 * visited once without a list of places. */
bool topology_first_of_data_center(const struct topology *t, const struct data_node *n);
bool topology_first_of_rack(const struct topology *t, const struct data_node *n);

/* Calls fn for every volume; its non-zero return ends the walk and is returned.  fn must not add or remove volumes. */
int topology_each_volume(struct topology *t, int (*fn)(struct topo_volume *v, void *arg), void *arg);

#endif
