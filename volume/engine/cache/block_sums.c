/* Computes, compares and caches the checksums of the blocks of large records (block_sums.h).
 *
 * The cache is one hash table for the process, keyed by file and position.  It approximates the order of use by second chances: a
 * lookup only sets a flag in the entry, and eviction moves a flagged entry to the back of its list instead of dropping it.  So a
 * lookup changes no list, and takes no lock that all readers share, but only that of a *stripe* of the buckets. */
#include "volume/engine/cache/block_sums.h"

#include <pthread.h>
#include <stdalign.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"

#define BUCKET_BITS     15u
#define STRIPES         64u
#define LINE_BYTES      64
/* To make room for one new entry, eviction spares at most this many entries that were used recently. */
#define CHANCES_MAX     64u
/* The multiplier of the hash function: 2^64 divided by the golden ratio. */
#define HASH_MULTIPLIER 0x9e3779b97f4a7c15u

struct block_sums {
    atomic_uint refs;
    uint32_t block_bits; /* log2 of the block size, because a shift is cheaper than a division */
    uint64_t data_bytes;

    atomic_bool is_used; /* a lookup has found this entry since eviction last spared it */

    /* protected by the cache's lock */
    struct file_sums *file; /* the data file that has the record; NULL until the sums are cached */
    uint64_t pos;
    LIST_ENTRY(block_sums) in_bucket, in_file;
    TAILQ_ENTRY(block_sums) in_order;

    uint32_t ends[]; /* the CRC at the end of each block, of which the last may be short */
};

LIST_HEAD(bucket, block_sums);

static struct {
    pthread_mutex_t lock;           /* guards the cache; its holder may take a stripe's lock, and no other */
    TAILQ_HEAD(, block_sums) order; /* all entries; eviction begins with the first */
    uint64_t memory_bytes;
} cache = {.lock = PTHREAD_MUTEX_INITIALIZER, .order = TAILQ_HEAD_INITIALIZER(cache.order)};
static struct bucket buckets[1u << BUCKET_BITS];
/* The locks of the stripes.  A bucket changes under both the cache's lock and its stripe's, so either one allows a lookup. */
static struct {
    alignas(LINE_BYTES) pthread_mutex_t lock;
} stripes[STRIPES] = {[0 ... STRIPES - 1].lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- computing ---- */

/* Notes the CRC at the end of a block.  After one allocation has failed, no further CRC is noted, which block_sums_new()
 * detects. */
static void end_block(struct running_crc *c)
{
    bool has_all_earlier = c->count + 1 == c->bytes / SUM_BLOCK_BYTES;

    if (has_all_earlier && ARRAY_RESERVE(c->ends, c->cap, c->count + 1))
        c->ends[c->count++] = c->crc;
}

void running_crc_add(struct running_crc *c, struct bytes data)
{
    while (data.n > 0) {
        size_t n = (size_t)min_u64(data.n, SUM_BLOCK_BYTES - c->bytes % SUM_BLOCK_BYTES);

        c->crc = crc32c(c->crc, data.p, n);
        c->bytes += n;
        if (c->bytes % SUM_BLOCK_BYTES == 0)
            end_block(c);
        data = bytes_of(data.p + n, data.n - n);
    }
}

void running_crc_release(struct running_crc *c)
{
    free(c->ends);
    *c = (struct running_crc){0};
}

/* ---- verifying ---- */

static size_t block_count(uint32_t block_bits, uint64_t data_bytes)
{
    return (size_t)((data_bytes + (1u << block_bits) - 1) >> block_bits);
}

static size_t memory_for(size_t blocks)
{
    return sizeof(struct block_sums) + blocks * sizeof(uint32_t);
}

static size_t memory_of(const struct block_sums *s)
{
    return memory_for(block_count(s->block_bits, s->data_bytes));
}

struct block_sums *block_sums_from(const uint32_t *ends, uint32_t block_bytes, uint64_t data_bytes, uint32_t crc)
{
    CHECK(__builtin_popcount(block_bytes) == 1);
    uint32_t block_bits = (uint32_t)__builtin_ctz(block_bytes);
    size_t count = block_count(block_bits, data_bytes);
    struct block_sums *s = calloc(1, memory_for(count));

    if (s == NULL)
        return NULL;
    atomic_init(&s->refs, 1);
    s->block_bits = block_bits;
    s->data_bytes = data_bytes;
    for (size_t i = 0; i < count; i++)
        s->ends[i] = i + 1 < count ? ends[i] : crc;
    return s;
}

struct block_sums *block_sums_new(const struct running_crc *c)
{
    if (c->count != c->bytes / SUM_BLOCK_BYTES)
        return NULL;
    return block_sums_from(c->ends, SUM_BLOCK_BYTES, c->bytes, c->crc);
}

struct block_sums *block_sums_ref(struct block_sums *s)
{
    atomic_fetch_add_explicit(&s->refs, 1, memory_order_relaxed);
    return s;
}

void block_sums_unref(struct block_sums *s)
{
    if (s != NULL && atomic_fetch_sub_explicit(&s->refs, 1, memory_order_acq_rel) == 1)
        free(s);
}

uint64_t block_sums_data_bytes(const struct block_sums *s)
{
    return s->data_bytes;
}

uint32_t block_sums_block_bytes(const struct block_sums *s)
{
    return 1u << s->block_bits;
}

uint32_t block_sums_crc_before(const struct block_sums *s, uint64_t off)
{
    CHECK(off == s->data_bytes || (off < s->data_bytes && off % block_sums_block_bytes(s) == 0));
    if (off == 0)
        return 0;
    return s->ends[block_count(s->block_bits, off) - 1];
}

bool block_sums_match(const struct block_sums *s, uint64_t off, struct bytes data)
{
    uint32_t crc = crc32c(block_sums_crc_before(s, off), data.p, data.n);

    return crc == block_sums_crc_before(s, off + data.n);
}

/* ---- the cache ---- */

static struct bucket *bucket_of(const struct file_sums *f, uint64_t pos)
{
    uint64_t hash = ((uintptr_t)f * HASH_MULTIPLIER + pos) * HASH_MULTIPLIER;

    return &buckets[hash >> (64 - BUCKET_BITS)];
}

static pthread_mutex_t *stripe_of(const struct file_sums *f, uint64_t pos)
{
    return &stripes[(size_t)(bucket_of(f, pos) - buckets) % STRIPES].lock;
}

static struct block_sums *find_locked(const struct file_sums *f, uint64_t pos)
{
    struct block_sums *s = LIST_FIRST(bucket_of(f, pos));

    while (s != NULL && (s->file != f || s->pos != pos))
        s = LIST_NEXT(s, in_bucket);
    return s;
}

/* Removes s from the cache, and drops the cache's reference.  NULL is allowed. */
static void drop_locked(struct block_sums *s)
{
    if (s == NULL)
        return;
    pthread_mutex_lock(stripe_of(s->file, s->pos));
    LIST_REMOVE(s, in_bucket);
    pthread_mutex_unlock(stripe_of(s->file, s->pos));
    LIST_REMOVE(s, in_file);
    TAILQ_REMOVE(&cache.order, s, in_order);
    s->file->memory_bytes -= memory_of(s);
    cache.memory_bytes -= memory_of(s);
    block_sums_unref(s);
}

/* Evicts entries until `bytes` more fit under the limit, or the cache is empty. */
static void make_room_locked(size_t bytes, uint64_t limit_bytes)
{
    unsigned chances = 0;

    while (!TAILQ_EMPTY(&cache.order) && cache.memory_bytes + bytes > limit_bytes) {
        struct block_sums *s = TAILQ_FIRST(&cache.order);

        if (chances < CHANCES_MAX && atomic_exchange_explicit(&s->is_used, false, memory_order_relaxed)) {
            TAILQ_REMOVE(&cache.order, s, in_order);
            TAILQ_INSERT_TAIL(&cache.order, s, in_order);
            chances++;
        } else {
            drop_locked(s);
        }
    }
}

void file_sums_put(struct file_sums *f, uint64_t pos, struct block_sums *s, uint64_t limit_bytes)
{
    size_t bytes = memory_of(s);

    pthread_mutex_lock(&cache.lock);
    CHECK(s->file == NULL);
    drop_locked(find_locked(f, pos));
    make_room_locked(bytes, limit_bytes);
    block_sums_ref(s);
    s->file = f;
    s->pos = pos;
    pthread_mutex_lock(stripe_of(f, pos));
    LIST_INSERT_HEAD(bucket_of(f, pos), s, in_bucket);
    pthread_mutex_unlock(stripe_of(f, pos));
    LIST_INSERT_HEAD(&f->list, s, in_file);
    TAILQ_INSERT_TAIL(&cache.order, s, in_order);
    f->memory_bytes += bytes;
    cache.memory_bytes += bytes;
    pthread_mutex_unlock(&cache.lock);
}

struct block_sums *file_sums_get(const struct file_sums *f, uint64_t pos)
{
    pthread_mutex_lock(stripe_of(f, pos));
    struct block_sums *s = find_locked(f, pos);

    if (s != NULL) {
        atomic_store_explicit(&s->is_used, true, memory_order_relaxed);
        block_sums_ref(s);
    }
    pthread_mutex_unlock(stripe_of(f, pos));
    return s;
}

void file_sums_forget(const struct file_sums *f, uint64_t pos)
{
    pthread_mutex_lock(&cache.lock);
    drop_locked(find_locked(f, pos));
    pthread_mutex_unlock(&cache.lock);
}

/* Drops all sums of a file.  The cache's lock is released after each record, so that a file with many records does not hold up
 * other threads that add or drop sums. */
void file_sums_release(struct file_sums *f)
{
    bool is_empty = false;

    while (!is_empty) {
        pthread_mutex_lock(&cache.lock);
        is_empty = LIST_EMPTY(&f->list);
        drop_locked(LIST_FIRST(&f->list));
        pthread_mutex_unlock(&cache.lock);
    }
}

uint64_t file_sums_memory_bytes(const struct file_sums *f)
{
    pthread_mutex_lock(&cache.lock);
    uint64_t bytes = f->memory_bytes;

    pthread_mutex_unlock(&cache.lock);
    return bytes;
}
