/* The read cache's index: a hash table of fixed size from the hash of an entry to its position in the cache's log.
 *
 * Positions count the entries that were ever appended.  An eviction only moves the start of the live positions, and never visits
 * the index.  The index stores 32 bits of each hash and of each position, so a result may belong to another entry, and the caller
 * compares the full key.  One thread. */
#ifndef DFS_GATEWAY_JOURNAL_CACHE_INDEX_H
#define DFS_GATEWAY_JOURNAL_CACHE_INDEX_H

#include <stdint.h>

#define CACHE_INDEX_ENTRIES_MAX (UINT64_C(1) << 31)

struct cache_index {
    uint64_t start, end; /* the live positions, without `end`; the caller advances both */

    /* private */
    struct cache_bucket *buckets;
    uint32_t bucket_count;
    void *memory;
};

/* Takes 10 bytes for each of `entries` live positions, from 1 to CACHE_INDEX_ENTRIES_MAX.  DFS_ENOMEM. */
int cache_index_init(struct cache_index *x, uint64_t entries);
/* Also allowed for a zeroed index. */
void cache_index_release(struct cache_index *x);

/* Returns false if the hash has no live position. */
bool cache_index_get(const struct cache_index *x, uint64_t hash, uint64_t *position);
/* Sets a live position.  If both buckets of the hash are full, which is rare, their oldest entry is lost. */
void cache_index_put(struct cache_index *x, uint64_t hash, uint64_t position);
void cache_index_remove(struct cache_index *x, uint64_t hash);

#endif
