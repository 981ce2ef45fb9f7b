/* See state.h. */
#include "volume/repair/state.h"

#include <stdlib.h>

#include "needle/check.h"
#include "volume/handlers.h"
#include "volume/maintenance/budget.h"
#include "volume/repair/wire.h"

#define ASK_FOR_SET_MS 2000u
/* Less is gathered first: a thousand small catch-ups would each wait behind a step of a long copy. */
#define BOOK_BYTES_MIN (64u << 10)
#define STEPS_PER_S 20u
#define TIME_LIKELY_FROM_NS (1500000000000 * MEND_NS_PER_MS)

static uint32_t place_of(const struct mend *m, uint32_t volume_id)
{
    uint32_t low = 0, high = m->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (m->volumes[middle]->id < volume_id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct tended *insert_locked(struct mend *m, uint32_t at, uint32_t volume_id)
{
    if (m->count == m->room) {
        uint32_t room = 2 * m->room + 16;
        struct tended **grown = reallocarray(m->volumes, room, sizeof(struct tended *));

        if (grown == NULL)
            return NULL;
        m->volumes = grown;
        m->room = room;
    }
    struct tended *t = calloc(1, sizeof *t);
    if (t == NULL)
        return NULL;
    t->id = volume_id;
    memmove(m->volumes + at + 1, m->volumes + at, (m->count++ - at) * sizeof(struct tended *));
    m->volumes[at] = t;
    return t;
}

struct tended *mend_tended(struct mend *m, uint32_t volume_id)
{
    pthread_mutex_lock(&m->lock);
    uint32_t at = place_of(m, volume_id);
    struct tended *t = at < m->count && m->volumes[at]->id == volume_id ? m->volumes[at] : insert_locked(m, at, volume_id);
    pthread_mutex_unlock(&m->lock);
    return t;
}

static void on_set(struct set_wait *w, int rc)
{
    (void)rc;
    atomic_store(&CONTAINER_OF(w, struct tended, wait)->asking, false);
}

void mend_ask_for_set(struct mend *m, struct tended *t, uint32_t generation)
{
    if (atomic_exchange(&t->asking, true))
        return;
    t->wait = (struct set_wait){
        .loop = m->server->control, .volume_id = t->id, .generation = generation, .deadline_ms = ASK_FOR_SET_MS, .done = on_set};
    sets_await(m->server->sets, &t->wait);
}

bool mend_lane_free_locked(const struct mend *m, enum lane lane)
{
    static const uint32_t width[LANES] = {[LANE_QUICK] = MEND_WORKERS, [LANE_CATCH_UP] = 2, [LANE_WHOLE_COPY] = 2, [LANE_SUM] = 1};

    return m->in_lane[lane] < width[lane];
}

bool mend_change_lane(struct mend *m, struct tended *t, enum lane lane)
{
    pthread_mutex_lock(&m->lock);
    CHECK(t->running);
    m->in_lane[t->lane]--;
    bool admitted = mend_lane_free_locked(m, lane);
    t->lane = lane;
    m->in_lane[lane]++;
    pthread_mutex_unlock(&m->lock);
    return admitted;
}

int mend_pace(struct mend *m, uint32_t folder, uint64_t bytes)
{
    if (atomic_fetch_add(&m->unbooked_bytes[folder], bytes) + bytes < BOOK_BYTES_MIN)
        return 0;
    return budget_spend(m->server->budget, folder, BUDGET_COPY, atomic_exchange(&m->unbooked_bytes[folder], 0));
}

/* The index is not booked: it is small beside the records, read in order, and mostly in memory. */
uint64_t mend_count_read(struct mend *m, struct row_page *page)
{
    uint64_t bytes = page->dat_bytes;

    metric_add(&m->read_bytes, bytes + page->idx_bytes);
    page->dat_bytes = page->idx_bytes = 0;
    return bytes;
}

uint32_t mend_step_bytes(struct mend *m, uint32_t folder)
{
    return (uint32_t)min_u64(BOOK_BYTES_MIN + budget_rate(m->server->budget, folder) / STEPS_PER_S, WIRE_RECORD_BYTES_MAX);
}

bool mend_time_likely(uint64_t time_ns)
{
    return time_ns >= TIME_LIKELY_FROM_NS && stamp_is_credible(time_ns);
}
