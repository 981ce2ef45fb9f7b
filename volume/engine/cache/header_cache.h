/* Remembers two fields of the headers of records: the cookie (the random part of the file id), and the length of the data. A read
 * of a range that does not verify the record's checksum then needs no second disk read for the header.
 *
 * The cache belongs to one data file (.dat) of a volume. The record at an offset of that file never changes, so nothing is
 * invalidated. It has one entry of 8 bytes for each 256 KB of the .dat; smaller records displace each other. The table is allocated
 * on first use, and without memory the cache stays empty. Any thread; no lock. */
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
/* Caches the cookie and the lengths of the record n, which begins at the file offset pos. */
void header_cache_put(struct header_cache *c, uint64_t pos, const struct needle *n);
/* Sets the cookie and data_bytes of n, whose body_bytes must be set. Returns false if the record is not cached. */
bool header_cache_get(const struct header_cache *c, uint64_t pos, struct needle *n);

#endif
