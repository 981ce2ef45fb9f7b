/* Appends records, and acknowledges them in order.  This is the data path: a record is sent inside journal_append(), and is
 * acknowledged inside the callback of its write. */
#include "gateway/journal/state.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"

#define RECORDS_PER_STEP 64u /* how often the other parts look at the growing tail */

static enum range_kind kind_of(uint64_t bytes)
{
    return bytes >= JOURNAL_LARGE_BYTES ? RANGE_LARGE_RECORDS : RANGE_SMALL_RECORDS;
}

static struct range_write *slot_of(struct journal *j, uint64_t number)
{
    return &j->appends.slots[number % RECORDS_IN_FLIGHT];
}

/* The lease is checked after a record is stored.  If it is valid then, no successor has begun to read the tail yet. */
static void acknowledge(struct journal *j)
{
    struct appends *a = &j->appends;
    uint64_t before = a->acked;

    while (a->acked < a->last && slot_of(j, a->acked + 1)->is_stored && journal_has_lease(j)) {
        const struct range_write *w = slot_of(j, a->acked + 1);
        struct journal_write *user = w->user;

        CHECK(w->number == a->acked + 1);
        if (!user->keep &&
            !journal_allocated(j, dead_runs_add(&a->dead, &(struct dead_run){.first = user->needle.fid, .count = 1})))
            return;
        a->acked++;
        a->acked_bytes += user->needle.bytes;
        a->in_flight[w->kind]--;
        if (a->acked % RECORDS_PER_STEP == 0 || w->kind == RANGE_LARGE_RECORDS || j->goal != GOAL_SERVE ||
            (j->checkpoint.state == CHECKPOINT_IDLE && checkpoint_is_due(j)))
            journal_wake(j);
        user->done(user);
    }
    if (a->acked != before && !j->is_ending)
        j->ops->progress(j->arg);
}

static void on_stored(struct range_write *w)
{
    acknowledge(w->journal);
}

uint32_t journal_spread_records(const struct journal *j)
{
    return ranges_have_small_stream(j) && journal_is_on_ssd(j) ? SPREAD_RECORDS_IN_FLIGHT : 0;
}

bool journal_can_append(const struct journal *j, uint32_t bytes)
{
    const struct appends *a = &j->appends;
    enum range_kind kind = kind_of(bytes);
    uint64_t most =
        kind == RANGE_LARGE_RECORDS ? LARGE_RECORDS_IN_FLIGHT : max_u64(SMALL_RECORDS_IN_FLIGHT, journal_spread_records(j));

    return j->phase == PHASE_SERVING && !j->root.is_removed && journal_has_user(j) &&
           a->in_flight[kind] < most && a->last - a->acked < RECORDS_IN_FLIGHT &&
           a->last - a->covered < 2 * TAIL_RECORDS && a->last_bytes - a->covered_bytes < 2 * TAIL_BYTES;
}

int journal_append(struct journal *j, struct journal_write *user)
{
    struct appends *a = &j->appends;
    struct range_write *w = slot_of(j, a->last + 1);
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < user->piece_count; i++)
        bytes += user->pieces[i].n;
    CHECK(bytes <= JOURNAL_PAYLOAD_MAX && (!user->keep || bytes >= JOURNAL_LARGE_BYTES) && journal_can_append(j, (uint32_t)bytes));
    w->journal = j;
    w->user = user;
    w->kind = kind_of(bytes);
    w->number = ++a->last;
    w->stored = on_stored;
    a->in_flight[w->kind]++;
    a->last_bytes += bytes;
    a->last_ms = journal_now_ms(j);
    range_write_init(w, JOURNAL_RECORD);
    range_write_step(w);
    if (w->range == NULL)
        journal_wake(j);
    return 0;
}

void append_step(struct journal *j)
{
    for (uint64_t n = j->appends.acked + 1; n <= j->appends.last; n++)
        range_write_step(slot_of(j, n));
    acknowledge(j);
}

void append_stop(struct journal *j)
{
    for (uint32_t i = 0; i < RECORDS_IN_FLIGHT; i++)
        writer_send_cancel(&j->appends.slots[i].send);
    free(j->appends.dead.v);
    j->appends.dead = (struct dead_runs){0};
}
