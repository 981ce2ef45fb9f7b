/* Indexes the writable volumes of one layout by disk, so that an assign finds some without scanning them all.
 *
 * There is one entry per disk of a server, and a volume is in the entry of each of its replicas.  The entries are kept in four
 * sorted arrays, in which those of a data center, a rack or a server are adjacent.  A server's names must not change while it
 * has entries.  Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_DISK_INDEX_H
#define DFS_MASTER_TOPOLOGY_DISK_INDEX_H

#include <stdint.h>

#include "master/topology/placement_filter.h"
#include "master/topology/write_turn.h"

struct topo_volume;

/* Per server, whatever it reports: further disks share entries. */
#define INDEX_DISKS_MAX DATA_NODE_UUIDS_MAX

enum disk_order { DISKS_BY_URL, DISKS_BY_ID, DISKS_BY_RACK, DISKS_BY_CENTER_AND_RACK, DISK_ORDERS };

struct disk_entry {
    struct disk_index *set;
    struct data_node *node;
    uint32_t disk_id;
    uint32_t count, cap;
    uint32_t look_at; /* where in volumes the search for the next run begins */
    struct topo_volume **volumes;
    uint32_t turns[DISK_ORDERS + 1]; /* of the ranges that begin here: one per order, and the data center's */
    double weight, recent_assigns;   /* see disk_shares.h; the weight is above 0, and at most 1 */
    struct disk_turn write_turn;
    /* the current run of ids */
    uint32_t left;
    struct topo_volume *current; /* or NULL */
    uint64_t until_ms;
    bool held; /* current was not roomy when it was chosen, nor was any other */
};

/* A zeroed index is empty.  It never holds an empty entry. */
struct disk_index {
    struct disk_entry **sorted[DISK_ORDERS];
    uint32_t count, caps[DISK_ORDERS];
    uint32_t turn;
    uint32_t last_at; /* where in the order by url a volume was last added */
};

/* Entries that take turns; valid until an entry is added or removed. */
struct disk_range {
    struct disk_entry *const *disk_index;
    uint32_t count;
    uint32_t *turn;
};

/* Appends the volume to that disk's entry, which is created if needed, and ends its run.  disk_id must be below INDEX_DISKS_MAX.
 * NULL if out of memory. */
struct disk_entry *disk_index_add(struct disk_index *s, struct data_node *n, uint32_t disk_id, struct topo_volume *v);
/* Removes a volume, and frees the entry with its last one.  Returns the volume that has moved to that index, or NULL. */
struct topo_volume *disk_entry_remove(struct disk_entry *disk_entry, uint32_t index);
void disk_index_release(struct disk_index *s);

/* The entries that match, by binary search.  If the filter names a server, the caller must check its other fields. */
struct disk_range disk_index_range(struct disk_index *s, const struct placement_filter *f);

/* The entry for a turn in a non-empty range: r->count consecutive turns visit each entry once.  The step is a prime and not 1,
 * or a burst of writes would go to the disks of one rack. */
static inline struct disk_entry *disk_range_at(const struct disk_range *r, uint32_t turn)
{
    return r->disk_index[r->count > 1 ? (uint64_t)turn * 2654435761u % r->count : 0];
}

#endif
