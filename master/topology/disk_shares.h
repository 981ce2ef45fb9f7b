/* Compares writable volumes by how evenly the disks of their layout would be used if they got the next write.
 *
 * Each disk has a weight, and a count of the writes that it has got.  The sum of count * count / weight is least when
 * the counts are proportional to the weights, so the cost of a volume is what it adds to that sum.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_DISK_SHARES_H
#define DFS_MASTER_TOPOLOGY_DISK_SHARES_H

#include "master/topology/disk_index.h"
#include "master/topology/topology.h"
#include "net/stripe.h"

/* The cost by the recent assigns of all clients. */
double disk_shares_cost(const struct topo_volume *v);
/* Counts so many assigns of that volume, which may be a fraction.  `open` is the index of its layout. */
void disk_shares_note_assigns(struct disk_index *open, const struct topo_volume *v, double assigns);

/* The disks of a stripe, once for each of their replicas in it.  Valid until the topology changes. */
struct stripe_disks {
    const struct stripe_volumes *volumes;
    uint32_t count;
    const struct disk_entry *disks[4 * STRIPE_WIDTH_MAX];
};

/* `volumes` is borrowed.  Those that are unknown or not writable are skipped. */
void stripe_disks_init(struct stripe_disks *s, struct topology *t, const struct stripe_volumes *volumes);
/* The cost by the other volumes of one stripe. */
double stripe_disks_cost(const struct stripe_disks *s, const struct topo_volume *v);

#endif
