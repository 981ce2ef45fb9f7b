/* The totals of each collection: the sums over its layouts, which topology.c updates with every change of a replica.  They cover
 * the volumes that have a replica online.  Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_COLLECTION_TOTALS_H
#define DFS_MASTER_TOPOLOGY_COLLECTION_TOTALS_H

#include "master/topology/topology.h"

/* It exists as long as the collection has a layout, so also for a name that was only requested: usage.volumes is then 0. */
struct collection_totals {
    char name[COLLECTION_NAME_MAX + 1];
    uint64_t hash; /* a cache for collection_totals_hash(); 0 = not computed */
    struct topo_usage usage;
    uint32_t layout_count;
};

/* NULL if the collection has no layout.  topology.collections lists all of them. */
struct collection_totals *collection_totals_find(const struct topology *t, const char *name);

/* For a new layout: finds or creates the totals, and counts the layout.  NULL if out of memory. */
struct collection_totals *collection_totals_hold(struct topology *t, const char *name);
/* For a layout that is freed.  The totals are freed with their last layout. */
void collection_totals_drop(struct topology *t, struct collection_totals *totals);

#endif
