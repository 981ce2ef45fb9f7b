/* Placement xyz, for volumes that are made and for those that are repaired or moved.
 *
 * An exact placement has 1 + z servers in one rack, the main one; y servers in other racks of that data center, each in its own;
 * and x servers in other data centers, each in its own.  Of two exact ones, that on more hosts is better.
 *
 * Pure functions of the servers' data center, rack and host; any thread. */
#ifndef DFS_MASTER_TOPOLOGY_PLACEMENT_H
#define DFS_MASTER_TOPOLOGY_PLACEMENT_H

#include <stdbool.h>
#include <stdint.h>

#include "master/topology/data_node.h"
#include "needle/replica_placement.h"

#define PLACEMENT_REPLICAS_MAX 28u /* 1 + 9 + 9 + 9 */
/* placement_best() tries so many racks as the main one: a bound on the work for a placement that no rack can meet. */
#define PLACEMENT_RACKS_MAX 64u

/* Servers that are an exact placement, or a part of one. */
struct placement {
    struct data_node *nodes[PLACEMENT_REPLICAS_MAX];
    uint32_t count;
    uint32_t hosts; /* different ones */
    uint32_t kept;  /* servers that have a replica already */
};

/* Racks of one name in two data centers are two racks. */
bool placement_same_data_center(const struct data_node *a, const struct data_node *b);
bool placement_same_rack(const struct data_node *a, const struct data_node *b);
/* Whether n is one of the servers; whether it runs on the host of one of them. */
bool placement_has(struct data_node *const *nodes, uint32_t count, const struct data_node *n);
bool placement_has_host(struct data_node *const *nodes, uint32_t count, const struct data_node *n);
/* How many different hosts they run on. */
uint32_t placement_hosts(struct data_node *const *nodes, uint32_t count);

/* Whether n may join the servers, which are a part of an exact placement whose main rack is that of `anchor`. */
bool placement_admits(struct replica_placement rp, const struct data_node *anchor, struct data_node *const *nodes, uint32_t count,
                      const struct data_node *n);

/* The best choice among `nodes`, whose first `members` have a replica: most replicas, then most hosts, then most members, then
 * servers that stand early.  Further replicas go to those of it that are no members, and the members that are not in it leave.
 * Where one host stands in several racks, no exchange of one server gives more hosts, though one of two might. */
struct placement placement_best(struct replica_placement rp, struct data_node *const *nodes, uint32_t count, uint32_t members);
/* Whether a has more replicas than b, or as many on more hosts. */
bool placement_safer(const struct placement *a, const struct placement *b);

#endif
