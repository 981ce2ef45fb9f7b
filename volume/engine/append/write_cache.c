/* Keeps the credit that decides whether large records go through the page cache. */
#include "volume/engine/append/write_cache.h"

#include "needle/bytes.h"

#define MEMORY_AGE_MS 1000u
#define READ_EARNS 4u
/* Reads can accumulate this many bursts of credit, for which the cache stays in use after the reads stop. */
#define READ_BURSTS 8u
/* Writes without credit leave this fraction (1/n) of the available memory free. */
#define RESERVE_PART 4u

static bool earns_from_time(enum write_cache_kind kind)
{
    return kind != CACHE_S3_FROM_PEER && kind != CACHE_FS_FROM_PEER;
}

void write_cache_init(struct write_cache *c, const char *root)
{
    pthread_mutex_init(&c->lock, NULL);
    c->root = root;
    for (enum write_cache_kind kind = 0; kind < CACHE_KIND_COUNT; kind++)
        if (earns_from_time(kind))
            c->accounts[kind].credit_bytes = WRITE_CACHE_BURST_BYTES;
}

void write_cache_release(struct write_cache *c)
{
    pthread_mutex_destroy(&c->lock);
}

static void earn_locked(struct write_cache_account *a, uint64_t bytes, uint64_t up_to)
{
    a->credit_bytes = max_u64(a->credit_bytes, min_u64(a->credit_bytes + bytes, up_to));
}

static void look_at_memory_locked(struct write_cache *c, uint64_t now_ms)
{
    if (now_ms < c->memory_until_ms)
        return;
    c->memory = memory_room(c->root);
    c->memory_until_ms = now_ms + MEMORY_AGE_MS;
    atomic_store(&c->reach_bytes, max_u64(c->memory.available_bytes / 2, WRITE_CACHE_BURST_BYTES));
}

static bool fits_unused_memory_locked(const struct write_cache *c, uint64_t bytes)
{
    return c->memory.free_bytes >= c->memory.available_bytes / RESERVE_PART + bytes;
}

bool write_cache_takes(struct write_cache *c, uint64_t bytes, enum write_cache_kind kind, uint64_t now_ms)
{
    struct write_cache_account *a = &c->accounts[kind];

    pthread_mutex_lock(&c->lock);
    look_at_memory_locked(c, now_ms);
    if (earns_from_time(kind) && now_ms > a->credit_at_ms) {
        earn_locked(a, (now_ms - a->credit_at_ms) * (WRITE_CACHE_BYTES_PER_S / 1000), WRITE_CACHE_BURST_BYTES);
        a->credit_at_ms = now_ms;
    }
    earn_locked(a, READ_EARNS * atomic_exchange(&a->asked_bytes, 0), READ_BURSTS * WRITE_CACHE_BURST_BYTES);
    bool has_credit = a->credit_bytes >= min_u64(bytes, WRITE_CACHE_BURST_BYTES);
    bool takes = has_credit || (kind == CACHE_DEFAULT && fits_unused_memory_locked(c, bytes));

    if (takes) /* until the kernel is asked again */
        c->memory.free_bytes -= min_u64(c->memory.free_bytes, bytes);
    a->credit_bytes -= min_u64(a->credit_bytes, bytes);
    atomic_fetch_add(&c->written_bytes, bytes);
    pthread_mutex_unlock(&c->lock);
    return takes;
}

/* ---- tracking reads of recent records ---- */

/* The lower half of a slot has the kind above so many bits of written_mb(). */
#define MB_BITS 29u
#define MB_MASK ((1u << MB_BITS) - 1)

_Static_assert(CACHE_KIND_COUNT <= 1u << (32 - MB_BITS), "a slot has room for the kind");

/* The upper half of the hash is never 0. */
static uint64_t hash_of(uint32_t volume_id, uint64_t key)
{
    return (key ^ (uint64_t)volume_id << 32) * 0x9e3779b97f4a7c15u | (uint64_t)1 << 32;
}

static _Atomic uint64_t *slot_of(struct write_cache *c, uint64_t hash)
{
    return &c->watched[(hash >> 32) * WRITE_CACHE_WATCHED >> 32];
}

/* Wraps; only differences are used. */
static uint32_t written_mb(const struct write_cache *c)
{
    return (uint32_t)(atomic_load(&c->written_bytes) >> 20) & MB_MASK;
}

void write_cache_watch(struct write_cache *c, uint32_t volume_id, uint64_t key, enum write_cache_kind kind)
{
    uint64_t hash = hash_of(volume_id, key);

    atomic_store(slot_of(c, hash), hash >> 32 << 32 | (uint64_t)kind << MB_BITS | written_mb(c));
}

void write_cache_asked(struct write_cache *c, uint32_t volume_id, uint64_t key, uint64_t bytes)
{
    uint64_t hash = hash_of(volume_id, key), seen = atomic_load_explicit(slot_of(c, hash), memory_order_relaxed);

    if (seen >> 32 != hash >> 32 || !atomic_compare_exchange_strong(slot_of(c, hash), &seen, 0))
        return;
    uint64_t later_mb = (written_mb(c) - (uint32_t)seen) & MB_MASK;
    uint32_t kind = (uint32_t)seen >> MB_BITS;

    if (later_mb << 20 <= atomic_load(&c->reach_bytes))
        atomic_fetch_add(&c->accounts[kind].asked_bytes, bytes);
}
