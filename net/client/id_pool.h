/* Spare file ids.  An assign with count=N reserves N consecutive keys; the pool keeps those after the first, so that later writes
 * need no master.  All writes that share a pool must use the same collection, replication and TTL.  A pool belongs to the thread
 * of one client, and must not be used after that client is closed. */
#ifndef DFS_NET_CLIENT_ID_POOL_H
#define DFS_NET_CLIENT_ID_POOL_H

#include <stdint.h>

#include "needle/fid.h"
#include "net/addr.h"

/* A master cannot recall ids, so they expire: their volume may be drained or dropped, and a SeaweedFS master that restarts assigns
 * unused keys again. */
#define ID_POOL_LIFE_MS 60000u

struct id_pool {
    struct id_range {
        struct fid next;
        uint64_t left, assigned_ms;
        const struct addr *addr;
    } *ranges;
    uint32_t count, cap;
    uint64_t ids_per_assign;
};

/* max_ranges: one for each concurrent write is enough; further ranges are dropped.  ids_per_assign: the `count` in the writes'
 * assign_query, which limits what is taken from a master's response.  Returns 0 or DFS_ENOMEM. */
int id_pool_init(struct id_pool *p, uint32_t max_ranges, uint64_t ids_per_assign);
/* Also allowed for a zeroed pool. */
void id_pool_release(struct id_pool *p);

/* Keeps the ids that follow `first` in an assign of `count` ids.  addr is borrowed. */
void id_pool_add_spares(struct id_pool *p, const struct fid *first, uint64_t count, const struct addr *addr, uint64_t now_ms);
/* Hands out an id, each one once, and its server.  Returns false, and leaves both untouched, if the pool has no unexpired id.
 * Each id gets a random cookie of its own.  The token of the assign does not cover it, but this client signs its own tokens. */
bool id_pool_take(struct id_pool *p, uint64_t now_ms, struct fid *fid, const struct addr **addr);
/* Discards the ids of a volume in which a write has failed. */
void id_pool_drop_volume(struct id_pool *p, uint32_t volume_id);

#endif
