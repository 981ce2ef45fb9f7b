/* Manages the per-volume repair state, the work queues and the charges to the I/O budget. */
#include "volume/repair/state.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/order.h"
#include "volume/base/budget.h"
#include "volume/engine/store_health.h"
#include "volume/repair/wire.h"

#define ASK_FOR_SET_MS 2000u
/* Smaller amounts are accumulated first, or many small catch-ups would each wait behind a step of a long backfill. */
#define BOOK_BYTES_MIN (64u << 10)
#define STEPS_PER_S 20u
#define TIME_LIKELY_FROM_NS (1500000000000 * REPAIR_NS_PER_MS)

static int order_by_id(const void *id, const void *element)
{
    return order_by_u32(id, &(*(struct repair_volume *const *)element)->id);
}

static struct repair_volume *insert_locked(struct repairer *repairer, uint32_t at, uint32_t volume_id)
{
    if (!ARRAY_RESERVE(repairer->volumes, repairer->room, repairer->count + 1))
        return NULL;
    struct repair_volume *t = calloc(1, sizeof *t);
    if (t == NULL)
        return NULL;
    t->id = volume_id;
    ARRAY_INSERT(repairer->volumes, repairer->count, at, t);
    return t;
}

struct repair_volume *repair_volume_get(struct repairer *repairer, uint32_t volume_id)
{
    pthread_mutex_lock(&repairer->lock);
    uint32_t at =
        (uint32_t)lower_bound(&volume_id, repairer->volumes, repairer->count, sizeof(struct repair_volume *), order_by_id);
    struct repair_volume *t = at < repairer->count && repairer->volumes[at]->id == volume_id
                                  ? repairer->volumes[at]
                                  : insert_locked(repairer, at, volume_id);
    pthread_mutex_unlock(&repairer->lock);
    return t;
}

static void on_set(struct set_wait *w, int)
{
    atomic_store(&CONTAINER_OF(w, struct repair_volume, wait)->asking, false);
}

void repair_ask_for_set(struct repairer *repairer, struct repair_volume *t, uint32_t generation)
{
    if (atomic_exchange(&t->asking, true))
        return;
    t->wait = (struct set_wait){.loop = repairer->deps.control,
                                .volume_id = t->id,
                                .generation = generation,
                                .deadline_ms = ASK_FOR_SET_MS,
                                .done = on_set};
    sets_await(repairer->deps.sets, &t->wait);
}

bool repair_is_low_on_space(struct repairer *repairer, uint32_t volume_id)
{
    struct volume_facts v;

    return store_volume_facts(repairer->deps.store, volume_id, &v) && (v.no_write & VOLUME_DISK_LOW) != 0;
}

bool repair_queue_free_locked(const struct repairer *repairer, const struct repair_volume *t)
{
    uint32_t transfers = repairer->in_queue[QUEUE_CATCH_UP] + repairer->in_queue[QUEUE_FULL_BACKFILL];
    uint32_t transfers_max = repairer->wanted_workers - REPAIR_SPARED_WORKERS;

    if (t->work_queue == QUEUE_QUICK)
        return true;
    if (t->work_queue == QUEUE_SUM)
        return repairer->in_queue[QUEUE_SUM] == 0;
    if (repairer->in_queue[t->work_queue] + DISK_TRANSFERS_MAX >= transfers_max) /* those are left to the other queue */
        return false;
    return transfers < transfers_max && repairer->on_disk[t->disk][t->work_queue] < DISK_TRANSFERS_MAX;
}

void repair_queue_enter_locked(struct repairer *repairer, const struct repair_volume *t)
{
    repairer->in_queue[t->work_queue]++;
    repairer->on_disk[t->disk][t->work_queue]++;
}

void repair_queue_leave_locked(struct repairer *repairer, const struct repair_volume *t)
{
    repairer->in_queue[t->work_queue]--;
    repairer->on_disk[t->disk][t->work_queue]--;
}

bool repair_change_queue(struct repairer *repairer, struct repair_volume *t, enum work_queue work_queue, uint32_t dir_index)
{
    uint32_t disk = store_disk_of(repairer->deps.store, dir_index);

    pthread_mutex_lock(&repairer->lock);
    CHECK(t->running);
    repair_queue_leave_locked(repairer, t);
    t->work_queue = work_queue;
    t->disk = disk;
    bool admitted = repair_queue_free_locked(repairer, t);
    repair_queue_enter_locked(repairer, t);
    pthread_mutex_unlock(&repairer->lock);
    return admitted;
}

int repair_pace(struct repairer *repairer, uint32_t dir_index, uint64_t bytes)
{
    if (atomic_fetch_add(&repairer->unbooked_bytes[dir_index], bytes) + bytes < BOOK_BYTES_MIN)
        return 0;
    return budget_spend(repairer->deps.budget, dir_index, BUDGET_REPAIR, atomic_exchange(&repairer->unbooked_bytes[dir_index], 0));
}

/* The index is not charged: it is small compared with the records, is read sequentially, and is mostly cached. */
uint64_t repair_count_read(struct repairer *repairer, struct entry_page *page)
{
    uint64_t bytes = page->dat_bytes;

    metric_add(&repairer->read_bytes, bytes + page->idx_bytes);
    page->dat_bytes = page->idx_bytes = 0;
    return bytes;
}

uint32_t repair_step_bytes(struct repairer *repairer, uint32_t dir_index)
{
    return (uint32_t)min_u64(BOOK_BYTES_MIN + budget_rate(repairer->deps.budget, dir_index) / STEPS_PER_S, WIRE_RECORD_BYTES_MAX);
}

bool repair_time_likely(uint64_t time_ns)
{
    return time_ns >= TIME_LIKELY_FROM_NS && stamp_is_credible(time_ns);
}
