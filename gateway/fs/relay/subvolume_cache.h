/* The names and limits of the subvolumes whose mounts have a key of the whole file system, so that their permits name none.  One
 * loop. */
#ifndef DFS_GATEWAY_FS_RELAY_SUBVOLUME_CACHE_H
#define DFS_GATEWAY_FS_RELAY_SUBVOLUME_CACHE_H

#include "needle/hash_table.h"
#include "net/load/rate_limit.h"
#include "net/load/tenant.h"

struct subvolume_id {
    uint64_t file_system, subvolume;
};

struct known_subvolume {
    char tenant[TENANT_NAME_MAX];
    struct rate_limit limit;
};

/* Zeroed, it is empty. */
struct subvolume_cache {
    struct hash_table by_id;
};

/* False: the caller must look it up.  A name never changes.  Of the callers that need the limit, one gets false after a second, and
 * all do half a second later. */
bool subvolume_cache_get(struct subvolume_cache *c, struct subvolume_id id, bool needs_limit, uint64_t now_ms,
                         struct known_subvolume *out);
/* It does nothing if the cache is full, or memory is short. */
void subvolume_cache_put(struct subvolume_cache *c, struct subvolume_id id, const struct known_subvolume *s, uint64_t now_ms);
/* Forgets those that have not been used for a minute, and returns whether any is left. */
bool subvolume_cache_sweep(struct subvolume_cache *c, uint64_t now_ms);
/* Leaves it empty. */
void subvolume_cache_release(struct subvolume_cache *c);

#endif
