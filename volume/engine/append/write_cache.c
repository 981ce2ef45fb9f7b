/* Keeps the credit that decides whether large records go through the page cache. */
#include "volume/engine/append/write_cache.h"

#include "needle/bytes.h"

#define MEMORY_AGE_MS 1000u
#define READ_EARNS 4u
/* Reads can accumulate this many bursts of credit, for which the cache stays in use after the reads stop. */
#define READ_BURSTS 8u
/* Memory counts as unused while this fraction (1/n) of the available memory is free. */
#define UNUSED_PART 4u
/* Copying a MB takes 0.2 to 0.4 ms into pages that are ready, and 1.4 ms or more if a hypervisor must allocate them first. */
#define CHEAP_NS_PER_KB 700u
/* The cost of pages can be measured only by writing, so the cache is probed again after this many direct bytes. */
#define PROBE_BYTES ((uint64_t)1 << 30)

void write_cache_init(struct write_cache *c, const char *root)
{
    pthread_mutex_init(&c->lock, NULL);
    c->root = root;
    c->credit_bytes = WRITE_CACHE_BURST_BYTES;
}

void write_cache_release(struct write_cache *c)
{
    pthread_mutex_destroy(&c->lock);
}

static void earn_locked(struct write_cache *c, uint64_t bytes, uint64_t up_to)
{
    c->credit_bytes = max_u64(c->credit_bytes, min_u64(c->credit_bytes + bytes, up_to));
}

static void look_at_memory_locked(struct write_cache *c, uint64_t now_ms)
{
    if (now_ms < c->memory_until_ms)
        return;
    c->memory = memory_room(c->root);
    c->memory_until_ms = now_ms + MEMORY_AGE_MS;
    atomic_store(&c->reach_bytes, max_u64(c->memory.available_bytes / 2, WRITE_CACHE_BURST_BYTES));
}

static bool memory_is_unused_locked(const struct write_cache *c)
{
    return c->memory.free_bytes > c->memory.available_bytes / UNUSED_PART;
}

bool write_cache_takes(struct write_cache *c, uint64_t bytes, uint64_t now_ms)
{
    pthread_mutex_lock(&c->lock);
    look_at_memory_locked(c, now_ms);
    if (now_ms > c->credit_at_ms) {
        earn_locked(c, (now_ms - c->credit_at_ms) * (WRITE_CACHE_BYTES_PER_S / 1000), WRITE_CACHE_BURST_BYTES);
        c->credit_at_ms = now_ms;
    }
    earn_locked(c, READ_EARNS * atomic_exchange(&c->asked_bytes, 0), READ_BURSTS * WRITE_CACHE_BURST_BYTES);
    bool takes = c->credit_bytes >= min_u64(bytes, WRITE_CACHE_BURST_BYTES) ||
                 (c->passed_bytes >= PROBE_BYTES && memory_is_unused_locked(c));
    c->passed_bytes = takes ? 0 : c->passed_bytes + bytes;
    c->credit_bytes -= min_u64(c->credit_bytes, bytes);
    atomic_fetch_add(&c->written_bytes, bytes);
    pthread_mutex_unlock(&c->lock);
    return takes;
}

/* Cheap writes earn twice what they spent, so that the cache stays in use while most pages are cheap. */
void write_cache_took(struct write_cache *c, uint64_t bytes, uint64_t cpu_ns)
{
    pthread_mutex_lock(&c->lock);
    if (cpu_ns <= (bytes >> 10) * CHEAP_NS_PER_KB && memory_is_unused_locked(c))
        earn_locked(c, 2 * bytes, WRITE_CACHE_BURST_BYTES);
    pthread_mutex_unlock(&c->lock);
}

/* ---- tracking reads of recent records ---- */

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
    return (uint32_t)(atomic_load(&c->written_bytes) >> 20);
}

void write_cache_watch(struct write_cache *c, uint32_t volume_id, uint64_t key)
{
    uint64_t hash = hash_of(volume_id, key);

    atomic_store(slot_of(c, hash), hash >> 32 << 32 | written_mb(c));
}

void write_cache_asked(struct write_cache *c, uint32_t volume_id, uint64_t key, uint64_t bytes)
{
    uint64_t hash = hash_of(volume_id, key), seen = atomic_load_explicit(slot_of(c, hash), memory_order_relaxed);

    if (seen >> 32 != hash >> 32 || !atomic_compare_exchange_strong(slot_of(c, hash), &seen, 0))
        return;
    if ((uint64_t)(written_mb(c) - (uint32_t)seen) << 20 <= atomic_load(&c->reach_bytes))
        atomic_fetch_add(&c->asked_bytes, bytes);
}
