/* The holder of shards: it serves them to other servers, rebuilds and moves them for the leader, and scrubs and repairs them.
 * DESIGN.md has the protocol. */
#ifndef DFS_VOLUME_HOLDER_HOLDER_H
#define DFS_VOLUME_HOLDER_HOLDER_H

#include "volume/engine/shards/store_shards.h"

#define HOLDER_WHY_MAX 256u

struct holder;

/* An order to create a shard in a directory of this server. */
struct shard_fill {
    struct shard_place place;
    /* Is told how far the work is, and cancels it by returning an error.  May be NULL. */
    int (*progress)(void *arg, uint64_t done_bytes, uint64_t total_bytes);
    void *arg;

    /* out */
    uint32_t bad_blocks; /* that no holder could supply; the former holder may then have more than this one */
    char why[HOLDER_WHY_MAX];
};
/* Copies each block from the shard's present holder, or else reconstructs it, and commits the shard.  It does nothing if the
 * directory has the shard intact.  It spends the disk's budget.  Blocks; any thread but a loop. */
int holder_fill(struct holder *h, struct shard_fill *order);

#endif
