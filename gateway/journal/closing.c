/* Ends a journal in an orderly way, once the other parts have nothing left to do.
 *
 * Usually a last root without open ids releases it.  A removed journal without pins goes instead, in an order that leaves a
 * register for as long as there is anything to finish: its garbage, its pin in the parent, the register, and the root. */
#include "gateway/journal/state.h"

#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"

#define REMOVAL_PATIENCE_MS 30000u

static void stop_holding(struct journal *j)
{
    CHECK(j->appends.acked == j->appends.last && j->checkpoint.state == CHECKPOINT_IDLE && !j->commit.is_running);
    lease_stop(j);
    j->phase = PHASE_RELEASING;
}

static void release(struct journal *j)
{
    stop_holding(j);
    commit_start(j);
}

static void postpone_removal(struct journal *j, const char *why)
{
    j->rc = DFS_EUNAVAILABLE;
    snprintf(j->error, sizeof j->error, "'%s' is removed, but not all of its space is freed yet: %.400s", j->root.name, why);
    release(j);
}

static void on_register_removed(struct repeated_call *c, int rc)
{
    struct journal *j = CONTAINER_OF(c, struct journal, closing.call);

    if (rc == DFS_ESTALE) { /* the successor finishes the removal */
        journal_end(j);
        return;
    }
    journal_discard_now(j, &j->reg.root, false);
    j->phase = PHASE_RELEASED;
    journal_wake(j);
}

static void remove_register(struct journal *j)
{
    struct repeated_call *c = &j->closing.call;

    CHECK(journal_is_vanishing(j) && (j->root.parent_id == 0 || j->closing.has_asked_parent));
    CHECK(j->accept_loss || (j->root.dead.count == 0 && j->root.lists.count == 0 && j->closing.parent_rc == 0));
    stop_holding(j);
    c->request = (struct register_call){.op = REGISTER_REMOVE, .reg = j->reg};
    c->is_persistent = true;
    c->done = on_register_removed;
    repeated_call_start(j->client->objects, c, 0);
}

static void on_parent_unpinned(struct pin_change *p, int rc)
{
    struct journal *j = p->arg;

    j->closing.has_asked_parent = true;
    j->closing.parent_rc = rc;
    journal_wake(j);
}

static void unpin_parent(struct journal *j)
{
    struct pin_change *p = &j->closing.parent;

    *p = (struct pin_change){
        .journal_id = j->root.parent_id, .request = {.kind = JOURNAL_REQUEST_UNPIN}, .arg = j, .done = on_parent_unpinned};
    memcpy(p->request.name, j->root.parent_pin, sizeof p->request.name);
    journal_allocated(j, pin_change_start(j->client, p));
}

static void continue_removal(struct journal *j)
{
    struct closing *c = &j->closing;
    bool has_garbage = j->root.dead.count > 0 || j->root.lists.count > 0;

    if (c->removing_since_ms == 0)
        c->removing_since_ms = journal_now_ms(j);
    if (has_garbage && !journal_time_has_come(j, max_u64(c->removing_since_ms, j->garbage.progress_ms) + REMOVAL_PATIENCE_MS))
        return;
    if (j->root.parent_id != 0 && !c->has_asked_parent)
        unpin_parent(j);
    else if (c->parent_rc != 0 && !j->accept_loss)
        postpone_removal(j, c->parent.error);
    else if (has_garbage && !j->accept_loss)
        postpone_removal(j, j->garbage.error);
    else
        remove_register(j);
}

/* Whether a dead run waits for a root that nothing else asks for. */
static bool has_uncommitted_garbage(const struct journal *j)
{
    for (uint32_t i = 0; i < j->root.dead.count; i++)
        if (j->root.dead.v[i].version > j->reg.version)
            return true;
    return false;
}

static bool is_idle(const struct journal *j)
{
    return j->appends.acked == j->appends.last && j->checkpoint.state == CHECKPOINT_IDLE && !checkpoint_is_due(j) &&
           j->pin_requests.count == 0 && !j->commit.is_running && !commit_is_due(j) && !j->space.put.is_running &&
           j->closing.parent.state == NULL;
}

void closing_step(struct journal *j)
{
    if (j->goal == GOAL_SERVE || j->garbage.state != GARBAGE_IDLE)
        return;
    if (j->phase == PHASE_RELEASED)
        journal_end(j);
    else if (j->phase != PHASE_SERVING || !is_idle(j))
        return;
    else if (!journal_is_vanishing(j))
        release(j);
    else if (!has_uncommitted_garbage(j))
        continue_removal(j);
    else {
        j->commit.is_wanted = true;
        journal_wake(j);
    }
}

static void on_handed_back(struct repeated_call *c, int)
{
    journal_wake(CONTAINER_OF(c, struct journal, closing.call));
}

static void on_reported(struct failure_report *report)
{
    journal_wake(CONTAINER_OF(report, struct journal, closing.report));
}

/* The reader of the root reports what it finds itself. */
static void report_damage(struct journal *j)
{
    enum open_failure_cause cause = j->replay != NULL ? OPEN_FAILURE_RECORD : OPEN_FAILURE_CHECKPOINT;
    char error[JOURNAL_ERROR_MAX];

    if (j->rc != DFS_ECORRUPT || j->phase != PHASE_REPLAYING)
        return;
    if (cause == OPEN_FAILURE_RECORD) /* j->error has advice of its own */
        snprintf(error, sizeof error, "one of its latest records is corrupt");
    else
        memcpy(error, j->error, sizeof error);
    j->closing.report.done = on_reported;
    (void)failure_report_start(j->client->objects, &j->closing.report, &j->reg, cause, error);
}

bool closing_after_failure(struct journal *j)
{
    struct repeated_call *c = &j->closing.call;

    if (j->phase < PHASE_LOADING || j->phase > PHASE_RECOVERING || j->rc == DFS_ECANCELLED || j->rc == DFS_ESTALE)
        return false;
    if (c->done == NULL) {
        lease_stop(j);
        c->request = (struct register_call){.op = REGISTER_COMMIT, .reg = j->reg, .release = true}; /* of the same root */
        c->patience_ms = 1;
        c->done = on_handed_back;
        repeated_call_start(j->client->objects, c, 0);
        report_damage(j);
    }
    return c->is_running || j->closing.report.exchange != NULL;
}

void closing_stop(struct journal *j)
{
    pin_change_cancel(&j->closing.parent);
    repeated_call_cancel(&j->closing.call);
    failure_report_cancel(&j->closing.report);
}
