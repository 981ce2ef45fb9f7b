/* From the name that a volume server gives itself to an address that can be dialled.
 *
 * Names are looked up by a thread of their own, since a name server may be slow and the master's loop must not wait: when the
 * server connects, and periodically while it is up, because DNS may still have had its previous address.  Until the first result
 * the server counts as loading; a failed lookup keeps the last address.
 * Belongs to the master's loop. */
#ifndef DFS_MASTER_HEARTBEAT_NODE_REACH_H
#define DFS_MASTER_HEARTBEAT_NODE_REACH_H

#include "master/topology/data_node.h"

struct heartbeats;

/* The time between two lookups of a name. */
#define NODE_REACH_RETRY_MS 5000u

/* The server has a new heartbeat stream and says where it is.  Calls to the address that it had before end here. */
void node_reach(struct heartbeats *heartbeats, struct data_node *n, const struct addr *addr);
/* Starts the lookups that are due. */
void node_reach_sweep(struct heartbeats *heartbeats);

#endif
