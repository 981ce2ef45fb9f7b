/* Counts the free slots of a server that a collection may use.  Under an enforced key, those of blobs leave the last ones to the
 * gateways (net/cluster/gateway_slots.h).  Runs on the master's loop. */
#ifndef DFS_MASTER_GROWTH_USABLE_SLOTS_H
#define DFS_MASTER_GROWTH_USABLE_SLOTS_H

#include "master/topology/topology.h"

/* For a collection with that role that has no volume to write to. */
uint64_t usable_slots(const struct topology *t, const struct data_node *n, uint8_t disk_type, enum collection_role role);
/* For a growth that can wait, which also leaves data_node_kept_slots() free.  A layout whose volumes all have a replica on a slow
 * server leaves only the last one if enough other servers are up, because all its clients wait for that server. */
uint64_t usable_slots_to_spare(const struct volume_layout *l, const struct data_node *n);

#endif
