/* Checks that the parts of a journal agree with each other between two steps. */
#include "gateway/journal/state.h"

#include "needle/check.h"

static void verify_appends(const struct journal *j)
{
    const struct appends *a = &j->appends;
    uint32_t in_flight[RANGE_KINDS] = {0};

    CHECK(a->covered <= a->acked && a->acked <= a->last && a->last - a->acked <= RECORDS_IN_FLIGHT);
    CHECK(a->covered_bytes <= a->acked_bytes && a->acked_bytes <= a->last_bytes);
    for (uint64_t n = a->acked + 1; n <= a->last; n++) {
        const struct range_write *w = &a->slots[n % RECORDS_IN_FLIGHT];

        CHECK(w->number == n && !(w->is_stored && w->range != NULL));
        in_flight[w->kind]++;
    }
    CHECK(memcmp(in_flight, a->in_flight, sizeof in_flight) == 0);
    CHECK(in_flight[RANGE_SMALL_RECORDS] <= SPREAD_RECORDS_IN_FLIGHT && in_flight[RANGE_LARGE_RECORDS] <= LARGE_RECORDS_IN_FLIGHT);
    CHECK(a->last == a->acked || j->phase == PHASE_SERVING);
}

/* The next root is ahead of the committed one only by what the running commit carries. */
static void verify_commit(const struct journal *j)
{
    const struct checkpoint *c = &j->checkpoint;
    bool is_committing = c->state == CHECKPOINT_COMMITTING;

    CHECK(j->root.version == j->reg.version + 1 || (j->commit.is_running && j->root.version == j->reg.version + 2));
    CHECK(is_committing == j->commit.has_checkpoint && (j->commit.is_running || !is_committing));
    CHECK(j->root.checkpoint == c->committed + is_committing);
    CHECK(j->root.last_record == (is_committing ? c->last_record : j->appends.covered));
    CHECK(TAILQ_EMPTY(&c->blobs) || c->state == CHECKPOINT_WRITING || c->state == CHECKPOINT_FINISHING);
    for (uint32_t i = 1; i < j->root.pins.count; i++)
        CHECK(j->root.pins.v[i - 1].checkpoint <= j->root.pins.v[i].checkpoint);
}

static void verify_garbage(const struct journal *j)
{
    const struct garbage *g = &j->garbage;
    const struct dead_runs *dead = &j->root.dead;

    for (uint32_t i = 0; i < dead->count; i++)
        CHECK(dead->v[i].count > 0 && dead->v[i].count <= ROOT_RANGE_IDS_MAX && dead->v[i].version <= j->root.version);
    for (uint32_t i = 0; i < j->root.lists.count; i++)
        CHECK(j->root.lists.v[i].version <= j->root.version);
    for (uint32_t i = 0; (g->state == GARBAGE_DELETING || g->state == GARBAGE_WRITING) && i < g->chosen_count; i++) {
        CHECK(g->chosen[i].index < dead->count);
        CHECK(g->chosen[i].count <= dead->v[g->chosen[i].index].count && dead->v[g->chosen[i].index].version <= j->reg.version);
    }
    CHECK(g->state != GARBAGE_READING || g->list < j->root.lists.count);
    CHECK(g->put.is_running == (g->state == GARBAGE_WRITING));
}

void journal_verify(const struct journal *j)
{
    verify_appends(j);
    verify_commit(j);
    verify_garbage(j);
    ranges_verify(j);
    reads_verify(j);
}
