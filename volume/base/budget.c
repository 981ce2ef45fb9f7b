/* A rate limiter with priorities for each disk, before the disk's fair queues. */
#include "volume/base/budget.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/store.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_shards.h"
#include "volume/engine/store_tenants.h"

/* The most that is charged at once, so that a large amount neither starves others nor ignores a change of the rate. */
#define SLICE_BYTES (1u << 20)
/* Unused time is credited up to this limit, because the work itself happens between two calls. */
#define CREDIT_NS (250 * NS_PER_MS)
/* A slice yields to more urgent work for at most this long. Hours of backfill must not block a vacuum that frees space. */
#define YIELD_NS    (250 * NS_PER_MS)
#define NAP_MS 20u
/* A turn is charged after it has begun, so the work that follows overlaps with the others' turns. */
#define TURN_BYTES (4u << 20)
/* However many tenants wait, they get together at most so many times the share of each kind of work. */
#define REPAIR_PARTS      2u
#define MAINTENANCE_PARTS 8u
#define IDLE_BYTES_PER_S  (128ull << 20)
#define BUSY_BYTES_PER_S  (32ull << 20)

struct disk_budget {
    uint64_t booked_until_ns;
    uint32_t waiting[BUDGET_SCRUB + 1];
};

struct budget {
    struct store *store;
    _Atomic uint64_t bytes_per_s; /* 0: no cap; changed under the lock */
    atomic_bool stopping;
    pthread_mutex_t lock;
    struct disk_budget disks[STORE_LOCATIONS_MAX]; /* by store_disk_of() */
};

int budget_new(struct store *store, uint64_t bytes_per_s, struct budget **out)
{
    struct budget *b = calloc(1, sizeof *b);

    if (b == NULL)
        return DFS_ENOMEM;
    b->store = store;
    pthread_mutex_init(&b->lock, NULL);
    budget_set(b, bytes_per_s);
    *out = b;
    return 0;
}

void budget_set(struct budget *b, uint64_t bytes_per_s)
{
    pthread_mutex_lock(&b->lock);
    b->bytes_per_s = bytes_per_s;
    pthread_mutex_unlock(&b->lock);
}

void budget_stop(struct budget *b)
{
    if (b != NULL)
        atomic_store(&b->stopping, true);
}

void budget_free(struct budget *b)
{
    if (b == NULL)
        return;
    pthread_mutex_destroy(&b->lock);
    free(b);
}

/* Returns the time until which the caller must sleep. */
static uint64_t book_locked(struct budget *b, uint32_t disk, uint64_t bytes)
{
    struct disk_budget *d = &b->disks[disk];
    uint64_t now_ns = clock_mono_ns();

    if (b->bytes_per_s == 0)
        return now_ns;
    if (d->booked_until_ns + CREDIT_NS < now_ns)
        d->booked_until_ns = now_ns - CREDIT_NS;
    d->booked_until_ns += bytes * NS_PER_S / b->bytes_per_s;
    return d->booked_until_ns;
}

static bool others_go_first(const struct disk_budget *d, enum budget_use use)
{
    for (unsigned other = 0; other < (unsigned)use; other++)
        if (d->waiting[other] > 0)
            return true;
    return false;
}

/* Sleeps for part of the time, without the lock. Returns false if the wait is over. */
static bool nap_locked(struct budget *b, uint64_t until_ns)
{
    uint64_t now_ns = clock_mono_ns(), ms;

    if (now_ns >= until_ns || atomic_load(&b->stopping))
        return false;
    ms = (until_ns - now_ns) / NS_PER_MS + 1;
    pthread_mutex_unlock(&b->lock);
    clock_sleep_ms(ms < NAP_MS ? ms : NAP_MS);
    pthread_mutex_lock(&b->lock);
    return true;
}

static void obey_cap(struct budget *b, uint32_t dir_index, enum budget_use use, uint64_t bytes)
{
    uint32_t disk = store_disk_of(b->store, dir_index);
    struct disk_budget *d = &b->disks[disk];

    pthread_mutex_lock(&b->lock);
    d->waiting[use]++;
    while (bytes > 0 && budget_is_configured(b) && !atomic_load(&b->stopping)) {
        uint64_t slice = bytes < SLICE_BYTES ? bytes : SLICE_BYTES;
        uint64_t until_ns = clock_mono_ns() + YIELD_NS * slice / SLICE_BYTES;

        while (others_go_first(d, use) && nap_locked(b, until_ns)) {
        }
        until_ns = book_locked(b, disk, slice);
        while (nap_locked(b, until_ns)) {
        }
        bytes -= slice;
    }
    d->waiting[use]--;
    pthread_mutex_unlock(&b->lock);
}

static void take_turns(struct budget *b, uint32_t dir_index, enum budget_use use, uint64_t bytes)
{
    const char *tenant = use == BUDGET_REPAIR ? TENANT_REPAIR : TENANT_MAINTENANCE;
    uint32_t parts = use == BUDGET_REPAIR ? REPAIR_PARTS : MAINTENANCE_PARTS;

    while (bytes > 0 && !atomic_load(&b->stopping)) {
        struct tenant_counts counts = {.disk_cost = min_u64(bytes, TURN_BYTES)};

        store_wait_for_turn(b->store, dir_index, tenant, counts.disk_cost, parts);
        tenant_load_add(store_tenant_load(b->store, dir_index), tenant, &counts, clock_mono_ms());
        bytes -= counts.disk_cost;
    }
}

int budget_spend(struct budget *b, uint32_t dir_index, enum budget_use use, uint64_t bytes)
{
    obey_cap(b, dir_index, use, bytes);
    take_turns(b, dir_index, use, bytes);
    return atomic_load(&b->stopping) ? DFS_EUNAVAILABLE : 0;
}

bool budget_is_configured(struct budget *b)
{
    return b->bytes_per_s != 0;
}

int budget_spend_to_free(struct budget *b, uint32_t dir_index, uint64_t bytes)
{
    bool is_paced = budget_is_configured(b) || !store_directory_is_low(b->store, dir_index);

    return budget_spend(b, dir_index, BUDGET_VACUUM, is_paced ? bytes : 0);
}

uint64_t budget_rate(struct budget *b, uint32_t dir_index)
{
    uint64_t cap = b->bytes_per_s;

    if (cap != 0)
        return cap;
    return store_has_backlog(b->store, dir_index) ? BUSY_BYTES_PER_S : IDLE_BYTES_PER_S;
}

bool budget_goes_unused(struct budget *b, uint32_t dir_index)
{
    const struct disk_budget *d = &b->disks[store_disk_of(b->store, dir_index)];
    bool unused;

    pthread_mutex_lock(&b->lock);
    unused = b->bytes_per_s == 0 || d->booked_until_ns + CREDIT_NS < clock_mono_ns();
    pthread_mutex_unlock(&b->lock);
    return unused;
}
