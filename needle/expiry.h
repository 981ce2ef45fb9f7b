/* When a needle with a TTL expires.  Pure; any thread. */
#ifndef DFS_NEEDLE_EXPIRY_H
#define DFS_NEEDLE_EXPIRY_H

#include "needle/needle.h"

/* The first second, since 1970, in which needle_expired() is true; 0 if the needle never expires. */
static inline uint64_t needle_expiry_s(uint8_t version, const struct needle *n)
{
    if ((n->flags & NEEDLE_HAS_TTL) == 0 || ttl_is_none(n->ttl))
        return 0;
    uint64_t born_s = version == NEEDLE_V3 ? n->append_at_ns / 1000000000u : 0;

    if (born_s == 0 && (n->flags & NEEDLE_HAS_LAST_MODIFIED) != 0)
        born_s = n->last_modified_s;
    if (born_s == 0) /* no time is known: keeping it too long is better than deleting it too early */
        return 0;
    return born_s + (uint64_t)ttl_minutes(n->ttl) * 60u;
}

#endif
