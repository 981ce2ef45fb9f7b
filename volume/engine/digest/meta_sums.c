/* Hashes the metadata of records, and keeps a sum of the hashes for each digest bucket. */
#include "volume/engine/digest/meta_sums.h"

#include "needle/crc.h"
#include "net/sys/rand.h"

#define DATE_BITS 40u

static uint32_t with_text(uint32_t crc, const struct needle *n, enum needle_flag flag, struct bytes text)
{
    return (n->flags & flag) != 0 && text.n > 0 ? crc32c(crc, text.p, text.n) : crc;
}

uint16_t meta_hash(uint8_t version, const struct needle *n)
{
    uint64_t numbers = n->flags;
    uint32_t crc;

    if (version == NEEDLE_V1 || n->body_bytes == 0)
        return 0;
    if ((n->flags & NEEDLE_HAS_TTL) != 0)
        numbers |= (uint64_t)ttl_to_u32(n->ttl) << 8;
    if ((n->flags & NEEDLE_HAS_LAST_MODIFIED) != 0)
        numbers |= n->last_modified_s << (64 - DATE_BITS);
    crc = with_text(0, n, NEEDLE_HAS_NAME, n->name);
    crc = with_text(crc, n, NEEDLE_HAS_MIME, n->mime);
    crc = with_text(crc, n, NEEDLE_HAS_PAIRS, n->pairs);
    return (uint16_t)rand_mix64(rand_mix64(numbers) ^ n->key << 32 ^ crc);
}

void meta_sums_add(struct meta_sums *l, uint8_t version, const struct needle *n)
{
    l->sums[digest_bucket_of(n->key)] += meta_hash(version, n);
    l->entry_count++;
}

void meta_sums_skip_to(struct meta_sums *l, uint64_t entry_count)
{
    if (entry_count == l->entry_count)
        return;
    if (entry_count < l->entry_count || (l->gap_from < l->gap_to && l->gap_to != l->entry_count))
        *l = (struct meta_sums){0}; /* only one gap can be represented */
    if (l->gap_from >= l->gap_to)
        l->gap_from = l->entry_count;
    l->gap_to = l->entry_count = entry_count;
}
