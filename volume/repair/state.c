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

static struct repair_volume *insert_locked(struct repairer *m, uint32_t at, uint32_t volume_id)
{
    if (!ARRAY_RESERVE(m->volumes, m->room, m->count + 1))
        return NULL;
    struct repair_volume *t = calloc(1, sizeof *t);
    if (t == NULL)
        return NULL;
    t->id = volume_id;
    ARRAY_INSERT(m->volumes, m->count, at, t);
    return t;
}

struct repair_volume *repair_volume_get(struct repairer *m, uint32_t volume_id)
{
    pthread_mutex_lock(&m->lock);
    uint32_t at = (uint32_t)lower_bound(&volume_id, m->volumes, m->count, sizeof(struct repair_volume *), order_by_id);
    struct repair_volume *t = at < m->count && m->volumes[at]->id == volume_id ? m->volumes[at] : insert_locked(m, at, volume_id);
    pthread_mutex_unlock(&m->lock);
    return t;
}

static void on_set(struct set_wait *w, int rc)
{
    (void)rc;
    atomic_store(&CONTAINER_OF(w, struct repair_volume, wait)->asking, false);
}

void repair_ask_for_set(struct repairer *m, struct repair_volume *t, uint32_t generation)
{
    if (atomic_exchange(&t->asking, true))
        return;
    t->wait = (struct set_wait){
        .loop = m->deps.control, .volume_id = t->id, .generation = generation, .deadline_ms = ASK_FOR_SET_MS, .done = on_set};
    sets_await(m->deps.sets, &t->wait);
}

bool repair_is_low_on_space(struct repairer *m, uint32_t volume_id)
{
    struct volume_facts v;

    return store_volume_facts(m->deps.store, volume_id, &v) && (v.no_write & VOLUME_DISK_LOW) != 0;
}

bool repair_queue_free_locked(const struct repairer *m, const struct repair_volume *t)
{
    uint32_t transfers = m->in_queue[QUEUE_CATCH_UP] + m->in_queue[QUEUE_FULL_BACKFILL];
    uint32_t transfers_max = m->wanted_workers - REPAIR_SPARED_WORKERS;

    if (t->work_queue == QUEUE_QUICK)
        return true;
    if (t->work_queue == QUEUE_SUM)
        return m->in_queue[QUEUE_SUM] == 0;
    if (m->in_queue[t->work_queue] + DISK_TRANSFERS_MAX >= transfers_max) /* those are left to the other queue */
        return false;
    return transfers < transfers_max && m->on_disk[t->disk][t->work_queue] < DISK_TRANSFERS_MAX;
}

void repair_queue_enter_locked(struct repairer *m, const struct repair_volume *t)
{
    m->in_queue[t->work_queue]++;
    m->on_disk[t->disk][t->work_queue]++;
}

void repair_queue_leave_locked(struct repairer *m, const struct repair_volume *t)
{
    m->in_queue[t->work_queue]--;
    m->on_disk[t->disk][t->work_queue]--;
}

bool repair_change_queue(struct repairer *m, struct repair_volume *t, enum work_queue work_queue, uint32_t dir_index)
{
    uint32_t disk = store_disk_of(m->deps.store, dir_index);

    pthread_mutex_lock(&m->lock);
    CHECK(t->running);
    repair_queue_leave_locked(m, t);
    t->work_queue = work_queue;
    t->disk = disk;
    bool admitted = repair_queue_free_locked(m, t);
    repair_queue_enter_locked(m, t);
    pthread_mutex_unlock(&m->lock);
    return admitted;
}

int repair_pace(struct repairer *m, uint32_t dir_index, uint64_t bytes)
{
    if (atomic_fetch_add(&m->unbooked_bytes[dir_index], bytes) + bytes < BOOK_BYTES_MIN)
        return 0;
    return budget_spend(m->deps.budget, dir_index, BUDGET_REPAIR, atomic_exchange(&m->unbooked_bytes[dir_index], 0));
}

/* The index is not charged: it is small compared with the records, is read sequentially, and is mostly cached. */
uint64_t repair_count_read(struct repairer *m, struct entry_page *page)
{
    uint64_t bytes = page->dat_bytes;

    metric_add(&m->read_bytes, bytes + page->idx_bytes);
    page->dat_bytes = page->idx_bytes = 0;
    return bytes;
}

uint32_t repair_step_bytes(struct repairer *m, uint32_t dir_index)
{
    return (uint32_t)min_u64(BOOK_BYTES_MIN + budget_rate(m->deps.budget, dir_index) / STEPS_PER_S, WIRE_RECORD_BYTES_MAX);
}

bool repair_time_likely(uint64_t time_ns)
{
    return time_ns >= TIME_LIKELY_FROM_NS && stamp_is_credible(time_ns);
}
