/* Writable volumes of one layout by the disks that they lie on, so that an assign finds some without looking at all.
 *
 * A lane is one disk location of one server; a volume stands in the lane of each of its replicas.  The lanes are kept in four
 * sorted arrays, in which those of a data center, a rack or a server stand together.  A server's names must not change while it has
 * lanes. Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_DISK_INDEX_H
#define DFS_MASTER_TOPOLOGY_DISK_INDEX_H

#include <stdbool.h>
#include <stdint.h>

#include "master/topology/placement_filter.h"

struct topo_volume;

/* Of one server, whatever it reports: further disks share lanes. */
#define INDEX_DISKS_MAX DATA_NODE_UUIDS_MAX

enum disk_order { DISKS_BY_URL, DISKS_BY_ID, DISKS_BY_RACK, DISKS_BY_CENTER_AND_RACK, DISK_ORDERS };

struct disk_entry {
    struct disk_index *set;
    struct data_node *node;
    uint32_t disk_id;
    uint32_t count, cap;
    uint32_t look_at; /* where in volumes the search for the next run begins */
    struct topo_volume **volumes;
    uint32_t turns[DISK_ORDERS + 1]; /* of the ranges that begin with this lane: one for each order, and the data center's */
    /* the run of ids under way */
    uint32_t left;
    struct topo_volume *current; /* or NULL */
    uint64_t until_ms;
    bool held; /* current was not roomy when it was chosen, nor was any other */
};

/* Zeroed memory is an empty set.  No lane in it is empty. */
struct disk_index {
    struct disk_entry **sorted[DISK_ORDERS];
    uint32_t count, cap;
    uint32_t turn;
    uint32_t last_at; /* where in the order by url a volume was last added */
};

/* Lanes that take turns; valid until a lane comes or goes. */
struct disk_range {
    struct disk_entry *const *disk_index;
    uint32_t count;
    uint32_t *turn;
};

/* Puts the volume at the end of that disk's lane, which is made if need be, and ends its run.  disk_id: below INDEX_DISKS_MAX.
 * NULL without memory. */
struct disk_entry *disk_index_add(struct disk_index *s, struct data_node *n, uint32_t disk_id, struct topo_volume *v);
/* Takes a volume out, and frees the lane with its last one.  Returns the volume that has moved to that index, or NULL. */
struct topo_volume *disk_entry_remove(struct disk_entry *disk_entry, uint32_t index);
void disk_index_release(struct disk_index *s);

/* The lanes in that place, by binary search.  When the filter names a server, its other fields are the caller's to check. */
struct disk_range disk_index_range(struct disk_index *s, const struct placement_filter *f);

/* Whose turn it is in a range that is not empty: r->count turns in a row come to each lane once.  The step is a prime and not 1,
 * or a burst of writes would go to the disks of one rack. */
static inline struct disk_entry *disk_range_at(const struct disk_range *r, uint32_t turn)
{
    return r->disk_index[r->count > 1 ? (uint64_t)turn * 2654435761u % r->count : 0];
}

#endif
