/* Reads the row of every subvolume, a few in each step.  A step that is repeated overwrites its own part of the list. */
#include "gateway/fs/store/plan_scopes.h"

#include "gateway/journal/plans.h"
#include "needle/array.h"

#define STEP_SUBVOLUMES 128u

/* sweep_step.sums */
struct progress {
    uint64_t survey; /* 0: the plans want none */
    uint32_t count;
};

static_assert(sizeof(struct progress) <= sizeof(struct fs_report), "it fits the sums of the holder's sweep");

void fs_plan_scopes_poll(const struct fs_txn *t)
{
    if (t->holder->map == NULL)
        return;
    struct journal *journal = map_journal(t->holder->map);

    journal_plans_note_space(journal, fs_space_is_low_anywhere(t));
    if (journal_plans_wanted_survey(journal) != 0)
        sweep_wake(t->holder->sweep, FS_JOB_PLANS, 0);
}

static int add(struct fs_holder *h, struct progress *p, struct plan_scope scope)
{
    if (!ARRAY_RESERVE(h->scopes, h->scope_cap, p->count + 1ull))
        return DFS_ENOMEM;
    h->scopes[p->count++] = scope;
    return 0;
}

/* A subvolume whose row is corrupt is paused, so that its snapshots stay. */
static int visit(struct fs_txn *t, struct progress *p, struct bytes key, struct bytes value)
{
    Fs__Subvolume *row;

    if (key.n != ROW_HEAD_BYTES)
        return 0;
    struct plan_scope scope = {.id = be64_get(key.p + 1), .is_paused = true};

    if (fs_subvolume_decode(&t->arena, key, value, &row) == 0) {
        scope.is_paused = row->state != FS__STATE__ACTIVE || t->system->state != FS__STATE__ACTIVE;
        scope.lacks_space = fs_space_is_low(t, fs_collection_scarcest(t, row));
    }
    return add(t->holder, p, scope);
}

static int begin(struct fs_txn *t, struct progress *p)
{
    struct plan_scope whole = {.is_paused = t->system->state != FS__STATE__ACTIVE, .lacks_space = fs_space_is_low_anywhere(t)};

    p->survey = journal_plans_wanted_survey(map_journal(t->holder->map));
    return p->survey != 0 ? add(t->holder, p, whole) : 0;
}

int fs_plan_scopes_sweep(struct fs_txn *t, struct sweep_step *step)
{
    struct progress *p = step->sums;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;

    if (t->holder->map == NULL || !fs_txn_has_system(t)) {
        p->survey = 0;
        return 0;
    }
    int rc = p->count == 0 ? begin(t, p) : 0;

    if (rc != 0 || p->survey == 0)
        return rc;
    rc = sweep_scan(t->rows.map, row_begin(&k, FS_ROW_SUBVOLUME), step, &cursor);
    for (uint32_t visited = 0; rc == 0 && (rc = map_next(cursor, &key, &value)) == 0; visited++) {
        if (visited == min_u64(step->limit, STEP_SUBVOLUMES))
            return sweep_continue_at(step, key);
        rc = visit(t, p, key, value);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

void fs_plan_scopes_publish(struct fs_holder *h, const struct sweep_step *step)
{
    const struct progress *p = step->sums;

    if (p->survey == 0)
        return;
    journal_plans_set_scopes(map_journal(h->map), p->survey, &h->scopes, p->count);
    h->scope_cap = 0;
}
