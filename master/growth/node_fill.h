/* Ranks servers for a new volume, so that they run out of room at the same time whatever their sizes.
 *
 * Each writable volume of a layout gets about the same share of its writes.  A server should therefore have writable volumes in
 * proportion to its room, which is the lesser of its available space and of what its free slots hold.  Runs on the master's loop.
 */
#ifndef DFS_MASTER_GROWTH_NODE_FILL_H
#define DFS_MASTER_GROWTH_NODE_FILL_H

#include "master/topology/data_node.h"

/* A server's disks of one type, before they get the new volume. */
struct node_fill {
    uint32_t load;          /* writable volumes of the layout that grows */
    double unfilled;        /* what its volumes of all layouts can still take, in whole volumes */
    double slots_used;      /* of 1, once it has the new volume */
    double slot_bytes;      /* what its free slots hold */
    double available_bytes; /* negative: it does not report its space */
};

/* n->load must be current.  limit_bytes is the size of a full volume. */
struct node_fill node_fill_of(const struct data_node *n, uint8_t disk_type, uint64_t limit_bytes);
/* The server's room, including what its volumes can still take. */
double node_fill_room_bytes(const struct data_node *n, uint8_t disk_type, uint64_t limit_bytes);
/* Negative if a should get the volume, positive if b should, and 0 if they are equally good. */
int node_fill_compare(const struct node_fill *a, const struct node_fill *b);

#endif
