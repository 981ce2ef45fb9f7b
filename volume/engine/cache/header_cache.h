/* Remembers the cookie and the data length of records, so that an unverified read of a range needs no second read for the header.
 *
 * The cache belongs to one generation of a volume, in which the record at an offset never changes, so nothing is invalidated. It
 * has one entry of 8 bytes for each 256 KB of the .dat; smaller records displace each other. The table is allocated on first use,
 * and without memory the cache stays empty. Any thread; no lock. */
#ifndef DFS_VOLUME_ENGINE_CACHE_HEADER_CACHE_H
#define DFS_VOLUME_ENGINE_CACHE_HEADER_CACHE_H

#include <stdatomic.h>
#include <stdint.h>

#include "needle/needle.h"

struct header_cache {
    _Atomic(_Atomic uint64_t *) entries;
    uint64_t count;
};

/* Initializes an empty cache for the records that begin in the first file_bytes of the .dat. */
void header_cache_init(struct header_cache *c, uint64_t file_bytes);
void header_cache_release(struct header_cache *c);
/* Stores the cookie, body_bytes and data_bytes of the record at pos. */
void header_cache_put(struct header_cache *c, uint64_t pos, const struct needle *n);
/* Sets the cookie and data_bytes of n, whose body_bytes must be set. Returns false if the record is not cached. */
bool header_cache_get(const struct header_cache *c, uint64_t pos, struct needle *n);

#endif
