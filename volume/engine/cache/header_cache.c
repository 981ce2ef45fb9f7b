/* Caches the headers of records (header_cache.h) in a direct-mapped table, with one entry for each *block* of 256 KB of a volume's
 * data file. An entry is one word, so that a reader never sees half of it:
 *
 *   bits 63..32  the cookie, which is the random part of the file id
 *   bits 31..16  the offset of the record within its block, in units of 8 bytes, plus 1; an empty entry has 0
 *   bits 15..0   the bytes of the record's body that are not data, such as its name */
#include "volume/engine/cache/header_cache.h"

#include <stdlib.h>

#define BLOCK_BYTES ((uint64_t)256 << 10)

static uint16_t tag_of(uint64_t pos)
{
    return (uint16_t)(pos % BLOCK_BYTES / NEEDLE_ALIGN + 1);
}

void header_cache_init(struct header_cache *c, uint64_t file_bytes)
{
    atomic_init(&c->entries, NULL);
    c->count = file_bytes / BLOCK_BYTES + 1;
}

void header_cache_release(struct header_cache *c)
{
    free((void *)atomic_exchange(&c->entries, NULL));
}

/* Returns the table, which the first caller allocates, or NULL if there is no memory. Of two threads that race, one frees its
 * table. */
static _Atomic uint64_t *table_of(struct header_cache *c)
{
    _Atomic uint64_t *entries = atomic_load_explicit(&c->entries, memory_order_acquire), *fresh;

    if (entries != NULL)
        return entries;
    fresh = calloc((size_t)c->count, sizeof *fresh);
    if (atomic_compare_exchange_strong(&c->entries, &entries, fresh))
        return fresh;
    free((void *)fresh);
    return entries;
}

void header_cache_put(struct header_cache *c, uint64_t pos, const struct needle *n)
{
    uint32_t other_bytes = n->body_bytes - n->data_bytes;
    _Atomic uint64_t *entries = pos / BLOCK_BYTES < c->count && other_bytes <= UINT16_MAX ? table_of(c) : NULL;

    if (entries != NULL)
        atomic_store_explicit(&entries[pos / BLOCK_BYTES], (uint64_t)n->cookie << 32 | (uint64_t)tag_of(pos) << 16 | other_bytes,
                              memory_order_relaxed);
}

bool header_cache_get(const struct header_cache *c, uint64_t pos, struct needle *n)
{
    _Atomic uint64_t *entries = atomic_load_explicit(&c->entries, memory_order_acquire);

    if (entries == NULL || pos / BLOCK_BYTES >= c->count)
        return false;
    uint64_t entry = atomic_load_explicit(&entries[pos / BLOCK_BYTES], memory_order_relaxed);
    if ((uint16_t)(entry >> 16) != tag_of(pos) || (uint16_t)entry > n->body_bytes)
        return false;
    n->cookie = (uint32_t)(entry >> 32);
    n->data_bytes = n->body_bytes - (uint16_t)entry;
    return true;
}
