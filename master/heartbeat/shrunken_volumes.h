/* Notices a volume that has returned smaller than this master knew it.  A file system that has lost its log takes all files of a
 * volume back to one earlier state, so the server cannot tell.  A heartbeat counts only acknowledged writes, and only a vacuum
 * removes any.
 *
 * If no other replica has the rest, its server is told.  It keeps the loss with the volume, and reports it until an
 * operator accepts it (volume/engine/store_loss.h).  Each master does this from its own memory, on its loop. */
#ifndef DFS_MASTER_HEARTBEAT_SHRUNKEN_VOLUMES_H
#define DFS_MASTER_HEARTBEAT_SHRUNKEN_VOLUMES_H

#include <stdint.h>

struct data_node;
struct heartbeats;

/* Remembers the server's replicas, as far as there is memory.  Call it before the topology forgets them. */
void shrunken_volumes_remember(struct data_node *n);
/* Call it when the topology has taken a report with the numbers of that replica. */
void shrunken_volumes_compare(struct heartbeats *heartbeats, struct data_node *n, uint32_t volume_id);
/* Judges the server's replicas that wait for others to return, and forgets those that it no longer has.  Call it periodically. */
void shrunken_volumes_sweep(struct heartbeats *heartbeats, struct data_node *n);

/* The shrunken replicas that are in use while another one, which may have the rest, is offline. */
struct shrunken_doubts {
    uint32_t count;
    uint32_t volume_id; /* this and the servers are of one of them, and are valid until the loop continues */
    const char *server, *awaited_server;
};

/* Counts them on the servers that are up, as of their last judgment. */
void shrunken_volumes_count_doubts(const struct heartbeats *heartbeats, struct shrunken_doubts *out);

#endif
