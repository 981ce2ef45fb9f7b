/* When a needle with a TTL expires.  Pure; any thread. */
#ifndef DFS_NEEDLE_EXPIRY_H
#define DFS_NEEDLE_EXPIRY_H

#include "needle/needle.h"

/* Whether the time or the TTL of a decoded record may be damaged.  A zeroed block that begins inside the time takes the field sum
 * with it. */
static inline bool needle_expiry_is_doubtful(const struct needle *n)
{
    return n->sum_differs || (n->stored_sum == 0 && n->append_at_ns != 0 && (uint32_t)n->append_at_ns == 0);
}

/* The first second, since 1970, in which needle_expired() is true; 0 if the needle never expires, as a doubtful one does not. */
static inline uint64_t needle_expiry_s(uint8_t version, const struct needle *n)
{
    if ((n->flags & NEEDLE_HAS_TTL) == 0 || ttl_is_none(n->ttl) || needle_expiry_is_doubtful(n))
        return 0;
    uint64_t born_s = version == NEEDLE_V3 ? n->append_at_ns / 1000000000u : 0;

    if (born_s == 0 && (n->flags & NEEDLE_HAS_LAST_MODIFIED) != 0)
        born_s = n->last_modified_s;
    if (born_s == 0) /* no time is known: keeping it too long is better than deleting it too early */
        return 0;
    return born_s + (uint64_t)ttl_minutes(n->ttl) * 60u;
}

#endif
