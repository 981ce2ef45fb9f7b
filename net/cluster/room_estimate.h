/* The masters' figure of the room is some seconds old, in which a cleaner could spend all of it on pinned needles.  So a cleaner
 * subtracts what it has copied until the figure has caught up.  Pure; one thread at a time. */
#ifndef DFS_NET_CLUSTER_ROOM_ESTIMATE_H
#define DFS_NET_CLUSTER_ROOM_ESTIMATE_H

#include "needle/bytes.h"
#include "net/cluster/space_policy.h"

#define ROOM_ESTIMATE_MS 10000u

/* Zeroed, it changes nothing. */
struct room_estimate {
    uint64_t room_bytes, until_ms;
    uint64_t oldest_pin; /* it ends when this pin goes */
};

/* Returns `s` with no more room than the estimate has. */
static inline struct space_state room_estimate_apply(const struct room_estimate *e, struct space_state s,
                                                     const struct pin_watches *pins, uint64_t now_ms)
{
    if (now_ms < e->until_ms && e->oldest_pin == pins->oldest.checkpoint)
        s.room_bytes = min_u64(s.room_bytes, e->room_bytes);
    return s;
}

/* Notes that the cleaner copies so many bytes in advance.  `s` is the reported state. */
static inline void room_estimate_spend(struct room_estimate *e, struct space_state s, const struct pin_watches *pins,
                                       uint64_t now_ms, uint64_t bytes)
{
    uint64_t room_bytes = room_estimate_apply(e, s, pins, now_ms).room_bytes;

    e->room_bytes = room_bytes - min_u64(room_bytes, bytes);
    e->until_ms = now_ms + ROOM_ESTIMATE_MS;
    e->oldest_pin = pins->oldest.checkpoint;
}

#endif
