/* Limits what a response allows HTTP caches to do, whatever headers the blob's upload or the read's query has asked for.
 *
 * A private response must not reach a shared cache, and no cache may use a blob after its TTL has expired.  Under either limit,
 * Cache-Control is rebuilt from the directives that are known here, because an unknown or malformed one could undo the limit.
 * Without a limit, the headers are sent as they were given.  Call these functions on the request's event loop. */
#ifndef DFS_VOLUME_READ_CACHE_LIMITS_H
#define DFS_VOLUME_READ_CACHE_LIMITS_H

#include "net/auth/tokens.h"
#include "net/http/http_server.h"

struct cache_limits {
    bool is_private;
    uint64_t expiry_s;   /* when the blob expires, in seconds since 1970; 0: never */
    uint64_t modified_s; /* the blob's modification time, as in Last-Modified; 0: unknown */
};

/* Returns the limits for a response.  It is private if reads need an access token, or if this read may see deleted blobs. */
static inline struct cache_limits cache_limits_of(bool reads_deleted, uint64_t expiry_s)
{
    return (struct cache_limits){.is_private = reads_deleted || tokens_enforced(TOKEN_READ), .expiry_s = expiry_s};
}

static inline bool cache_is_limited(struct cache_limits limits)
{
    return limits.is_private || limits.expiry_s != 0;
}

/* Adds Cache-Control and Expires to the response.  `control` and `expires` are the values that were asked for, and may be empty. */
void cache_add_headers(struct http_req *r, struct cache_limits limits, struct bytes control, struct bytes expires);

/* Whether a blob's stored header must be left out, because some cache would obey it instead of Cache-Control and Expires. */
bool cache_forbids_header(struct cache_limits limits, struct bytes name);

#endif
