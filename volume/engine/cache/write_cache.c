/* Keeps the credit that decides whether large records go through the page cache (write_cache.h).
 *
 * Each kind of record has a *credit*: the bytes that it may still write through the cache.  Writes spend it, and time and reads
 * earn it.  A *burst* is the most credit that time alone earns, WRITE_CACHE_BURST_BYTES.  A *cold read* is a long read of data that
 * is not cached.  The *budget* limits the CPU time for filling the cache (fill_budget.h).
 *
 * Two small tables remember hashes of recent records, to notice that a record is read soon after its write, or that cold data is
 * read twice.  Both are lossy, which is harmless: a wrong or missing entry changes only whether some bytes go through the cache. */
#include "volume/engine/cache/write_cache.h"

#include "needle/bytes.h"
#include "net/sys/cgroup.h"

/* How long the kernel's figures of free memory are cached. */
#define MEMORY_AGE_MS 1000u
#define TIME_EARNS_PER_S ((uint64_t)16 << 20)
/* The first read of a recently written record earns this multiple of its length. */
#define READ_EARNS 4u
/* Reads can raise the credit to this many bursts.  After the reads stop, writes keep using the cache until that credit is spent. */
#define READ_BURSTS 8u
#define REREADS_SAVED_MAX 4u /* the credit of cold reads is at most what this many second reads earn */
/* Writes without credit may still fill unused memory, but leave this fraction (1/n) of the available memory free. */
#define RESERVE_PART 4u
/* Data that has bypassed the cache in this many reads is loaded by the next read, even beyond the budget. */
#define BYPASSES_MAX 3u

void write_cache_init(struct write_cache *c, const char *root, uint32_t dir_count)
{
    pthread_mutex_init(&c->lock, NULL);
    c->root = root;
    fill_budget_init(&c->budget, cgroup_usable_millicpus(root), dir_count);
    for (enum write_cache_kind kind = 0; kind < CACHE_FROM_PEER; kind++)
        c->accounts[kind].credit_bytes = WRITE_CACHE_BURST_BYTES;
}

void write_cache_release(struct write_cache *c)
{
    pthread_mutex_destroy(&c->lock);
}

/* Adds `bytes` of credit, but not beyond up_to.  Credit that is above that already is kept. */
static void earn_locked(struct write_cache_account *a, uint64_t bytes, uint64_t up_to)
{
    a->credit_bytes = max_u64(a->credit_bytes, min_u64(a->credit_bytes + bytes, up_to));
}

/* Spends `bytes` of credit, or all that there is.  Returns whether the credit was enough, which a full burst always is. */
static bool spend_locked(struct write_cache_account *a, uint64_t bytes)
{
    bool has_credit = a->credit_bytes >= min_u64(bytes, WRITE_CACHE_BURST_BYTES);

    a->credit_bytes -= min_u64(a->credit_bytes, bytes);
    return has_credit;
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

bool write_cache_takes(struct write_cache *c, uint64_t bytes, enum write_cache_kind kind, bool seeks, uint64_t now_ms)
{
    struct write_cache_account *a = &c->accounts[kind];

    pthread_mutex_lock(&c->lock);
    look_at_memory_locked(c, now_ms);
    if (kind != CACHE_FROM_PEER && now_ms > a->credit_at_ms) {
        earn_locked(a, (now_ms - a->credit_at_ms) * (TIME_EARNS_PER_S / 1000), WRITE_CACHE_BURST_BYTES);
        a->credit_at_ms = now_ms;
    }
    earn_locked(a, READ_EARNS * atomic_exchange(&a->asked_bytes, 0), READ_BURSTS * WRITE_CACHE_BURST_BYTES);
    bool takes = spend_locked(a, bytes) || (kind == CACHE_BLOB && fits_unused_memory_locked(c, bytes));

    /* The write must also fit the budget of CPU time, unless it is a user's blob on a disk that seeks.  Nothing tells whether such
     * a blob will be read, and each read that misses the cache would cost a seek. */
    takes = takes && ((kind == CACHE_BLOB && seeks) || fill_budget_allows_write(&c->budget, now_ms));
    if (takes) /* keep the estimate of free memory current until the kernel is asked again */
        c->memory.free_bytes -= min_u64(c->memory.free_bytes, bytes);
    atomic_fetch_add(&c->written_bytes, bytes);
    pthread_mutex_unlock(&c->lock);
    return takes;
}

void write_cache_filled(struct write_cache *c, uint64_t bytes, uint64_t cpu_ns, uint64_t now_ms)
{
    pthread_mutex_lock(&c->lock);
    fill_budget_charge_write(&c->budget, bytes, cpu_ns, now_ms);
    pthread_mutex_unlock(&c->lock);
}

/* ---- tracking reads of recent records ---- */

/* A slot of either table is one word.  Its upper half is a *tag*, a part of the record's hash.  Its lower half has the record's
 * kind, and below that TICK_BITS bits of a *tick*, a counter that measures the record's age.  Ticks wrap, so only their differences
 * are used. */
#define TICK_BITS 29u
#define TICK_MASK ((1u << TICK_BITS) - 1)

static_assert(CACHE_KIND_COUNT <= 1u << (32 - TICK_BITS), "a slot has room for the kind");

static uint64_t hash_of(uint32_t volume_id, uint64_t key)
{
    return (key ^ (uint64_t)volume_id << 32) * 0x9e3779b97f4a7c15u;
}

/* Returns the upper half of the slot for that hash, which is never 0. */
static uint64_t tag_of(uint64_t hash)
{
    return hash >> 32 | 1;
}

static size_t set_of(uint64_t hash)
{
    return (size_t)(tag_of(hash) * WRITE_CACHE_SETS >> 32);
}

/* Empties the slot of that hash, and returns what it had, or 0. */
static uint64_t take_slot(_Atomic uint64_t *set, uint64_t hash)
{
    for (size_t way = 0; way < WRITE_CACHE_WAYS; way++) {
        uint64_t seen = atomic_load_explicit(&set[way], memory_order_relaxed);

        if (seen >> 32 == tag_of(hash) && atomic_compare_exchange_strong(&set[way], &seen, 0))
            return seen;
    }
    return 0;
}

/* Puts a slot for that hash at the front of the set, and removes an earlier one.  The other slots move down until an empty one is
 * filled, or the oldest drops out. */
static void add_slot(_Atomic uint64_t *set, uint64_t hash, enum write_cache_kind kind, uint32_t tick)
{
    uint64_t slot = tag_of(hash) << 32 | (uint64_t)kind << TICK_BITS | (tick & TICK_MASK);

    (void)take_slot(set, hash);
    for (size_t way = 0; way < WRITE_CACHE_WAYS && slot != 0; way++)
        slot = atomic_exchange(&set[way], slot);
}

static uint32_t age_of(uint64_t slot, uint32_t tick)
{
    return (tick - (uint32_t)slot) & TICK_MASK;
}

/* Returns the current tick for the table of written records: the megabytes of large records written so far.  The megabytes written
 * after a record show whether it would still be in memory. */
static uint32_t written_mb(const struct write_cache *c)
{
    return (uint32_t)(atomic_load(&c->written_bytes) >> 20);
}

void write_cache_watch(struct write_cache *c, uint32_t volume_id, uint64_t key, enum write_cache_kind kind)
{
    uint64_t hash = hash_of(volume_id, key);

    add_slot(c->written[set_of(hash)], hash, kind, written_mb(c));
}

void write_cache_asked(struct write_cache *c, uint32_t volume_id, uint64_t key, uint64_t bytes)
{
    uint64_t hash = hash_of(volume_id, key), seen = take_slot(c->written[set_of(hash)], hash);

    if (seen != 0 && (uint64_t)age_of(seen, written_mb(c)) << 20 <= atomic_load(&c->reach_bytes))
        atomic_fetch_add(&c->accounts[(uint32_t)seen >> TICK_BITS].asked_bytes, bytes);
}

/* Decides whether a cold read loads its data into the cache, and remembers the read.  The tick in its slot has two meanings.  If it
 * is odd, it is the time at which a read began to load the data.  If it is even, it is twice the number of reads that have bypassed
 * the cache. */
bool write_cache_takes_read(struct write_cache *c, uint64_t hash, uint64_t bytes, bool seeks, uint64_t now_ms)
{
    struct write_cache_account *a = &c->accounts[CACHE_COLD_READ];
    bool takes = true;

    pthread_mutex_lock(&c->lock);
    c->read_ms = max_u64(c->read_ms, now_ms); /* never go back: another thread may have passed a later time */
    uint32_t tick = (uint32_t)c->read_ms | 1;
    uint64_t seen = take_slot(c->read[set_of(hash)], hash);
    uint32_t bypasses = seen % 2 == 0 ? (uint32_t)(seen & TICK_MASK) / 2 : 0;
    bool is_loading = seen % 2 == 1 && age_of(seen, tick) < WRITE_CACHE_RECENT_MS;

    if (now_ms >= a->credit_at_ms + WRITE_CACHE_RECENT_MS)
        a->credit_bytes = 0;
    if (bypasses > 0) {
        earn_locked(a, WRITE_CACHE_REREAD_EARNS * bytes, REREADS_SAVED_MAX * (WRITE_CACHE_REREAD_EARNS * bytes));
        a->credit_at_ms = now_ms;
    } else if (!is_loading) {
        takes = spend_locked(a, bytes);
    }
    if (takes && !is_loading && !seeks)
        takes = fill_budget_takes_read(&c->budget, bytes, now_ms) || bypasses == BYPASSES_MAX;
    add_slot(c->read[set_of(hash)], hash, CACHE_COLD_READ, takes ? tick : 2 * (bypasses + 1));
    pthread_mutex_unlock(&c->lock);
    return takes;
}
