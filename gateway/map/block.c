/* Writes, checks and searches blocks and Bloom filters. */
#include "gateway/map/block.h"

#include "gateway/map/map.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define FILTER_BITS_PER_KEY 10u
#define FILTER_PROBES 6u
#define LINE_BITS (8u * LSM_FILTER_LINE_BYTES)

size_t lsm_shared_bytes(struct bytes a, struct bytes b)
{
    size_t n = 0;

    while (n < a.n && n < b.n && a.p[n] == b.p[n])
        n++;
    return n;
}

/* ---- buffers and parsers ---- */

/* Returns room for `bytes` more bytes, which is not 0, or NULL. */
static char *extend(struct lsm_buffer *b, size_t bytes)
{
    if (b->n + bytes > b->cap && !ARRAY_RESERVE(b->p, b->cap, max_u64(b->n + bytes, 512))) {
        b->has_failed = true;
        return NULL;
    }
    b->n += bytes;
    return b->p + b->n - bytes;
}

void lsm_buffer_add(struct lsm_buffer *b, struct bytes more)
{
    char *to = more.n > 0 ? extend(b, more.n) : NULL;

    if (to != NULL)
        memcpy(to, more.p, more.n);
}

void lsm_buffer_add_number(struct lsm_buffer *b, uint64_t value, size_t width)
{
    char *to = extend(b, width);

    while (to != NULL && width-- > 0)
        *to++ = (char)(value >> 8 * width);
}

void lsm_buffer_release(struct lsm_buffer *b)
{
    free(b->p);
    *b = (struct lsm_buffer){0};
}

struct bytes lsm_take(struct lsm_parser *p, size_t bytes)
{
    p->has_failed |= p->rest.n < bytes;
    if (p->has_failed || bytes == 0)
        return BYTES_NONE;
    p->rest = bytes_of(p->rest.p + bytes, p->rest.n - bytes);
    return bytes_of(p->rest.p - bytes, bytes);
}

uint64_t lsm_take_number(struct lsm_parser *p, size_t width)
{
    struct bytes digits = lsm_take(p, width);
    uint64_t value = 0;

    for (size_t i = 0; i < digits.n; i++)
        value = value << 8 | (uint8_t)digits.p[i];
    return value;
}

/* ---- blocks ---- */

int lsm_block_open(struct bytes in, struct lsm_block *out)
{
    uint32_t count = in.n >= 4 ? be32_get(in.p + in.n - 4) : 0;

    if (count == 0 || 4 * ((uint64_t)count + 2) > in.n)
        return DFS_ECORRUPT;
    size_t entry_bytes = in.n - 4 * ((size_t)count + 2);
    struct lsm_block b = {in.p, in.p + entry_bytes, count};
    struct bytes before = BYTES_NONE;

    for (uint32_t i = 0; i < count; i++) {
        uint64_t start = be32_get(b.offsets + 4 * (size_t)i), end = be32_get(b.offsets + 4 * ((size_t)i + 1));

        if (start + 2 > end || end > entry_bytes)
            return DFS_ECORRUPT;
        struct bytes key = lsm_block_key(&b, i);
        if (key.n > MAP_KEY_MAX || start + 2 + key.n > end || lsm_compare(before, key) >= 0)
            return DFS_ECORRUPT;
        before = key;
    }
    *out = b;
    return 0;
}

uint32_t lsm_block_find(const struct lsm_block *b, struct bytes key)
{
    uint32_t low = 0, high = b->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (lsm_compare(lsm_block_key(b, middle), key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void lsm_block_add(struct lsm_block_writer *w, const struct lsm_entry *e)
{
    size_t at = w->out.n - w->start;
    char *offset = extend(&w->offsets, 4), *to = extend(&w->out, 2 + e->key.n + e->value.n);

    if (offset == NULL || to == NULL)
        return;
    be32_put(offset, (uint32_t)at);
    be16_put(to, (uint16_t)(e->key.n | (e->is_tombstone ? LSM_TOMBSTONE_BIT : 0)));
    memcpy(to + 2, e->key.p, e->key.n);
    if (e->value.n > 0)
        memcpy(to + 2 + e->key.n, e->value.p, e->value.n);
}

void lsm_block_end(struct lsm_block_writer *w)
{
    size_t count = w->offsets.n / 4;

    lsm_buffer_add_number(&w->offsets, w->out.n - w->start, 4);
    lsm_buffer_add_number(&w->offsets, count, 4);
    lsm_buffer_add(&w->out, bytes_of(w->offsets.p, w->offsets.n));
    w->out.has_failed |= w->offsets.has_failed;
    w->offsets.n = 0;
    w->start = w->out.n;
}

/* ---- filters ----
 * All bits of a key lie in one line, so a lookup costs one cache miss. */

uint32_t lsm_filter_hash(struct bytes key)
{
    uint64_t hash = key.n, last = 0;
    size_t at = 0;

    for (; at + 8 <= key.n; at += 8)
        hash = rand_mix64(hash ^ be64_get(key.p + at));
    for (; at < key.n; at++)
        last = last << 8 | (uint8_t)key.p[at];
    return (uint32_t)rand_mix64(hash ^ last);
}

static size_t line_offset(size_t filter_bytes, uint32_t hash)
{
    return (size_t)((uint64_t)hash * (filter_bytes / LSM_FILTER_LINE_BYTES) >> 32) * LSM_FILTER_LINE_BYTES;
}

void lsm_filter_write(struct lsm_buffer *out, const uint32_t *hashes, uint32_t count)
{
    size_t bytes = ((size_t)count * FILTER_BITS_PER_KEY / LINE_BITS + 1) * LSM_FILTER_LINE_BYTES;
    uint8_t *filter = (uint8_t *)extend(out, bytes);

    if (filter == NULL)
        return;
    memset(filter, 0, bytes);
    for (uint32_t i = 0; i < count; i++) {
        uint8_t *line = filter + line_offset(bytes, hashes[i]);
        uint64_t bits = rand_mix64(hashes[i]);

        for (uint32_t probe = 0; probe < FILTER_PROBES; probe++, bits /= LINE_BITS)
            line[bits % LINE_BITS / 8] |= (uint8_t)(1u << bits % 8);
    }
}

bool lsm_filter_may_have(struct bytes filter, uint32_t hash)
{
    const uint8_t *line = (const uint8_t *)filter.p + line_offset(filter.n, hash);
    uint64_t bits = rand_mix64(hash);

    for (uint32_t probe = 0; probe < FILTER_PROBES; probe++, bits /= LINE_BITS)
        if ((line[bits % LINE_BITS / 8] & 1u << bits % 8) == 0)
            return false;
    return true;
}
