/* Opens and ends a journal, and runs the steps of its parts. */
#include "gateway/journal/journal.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/state.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/verify.h"

static void stop_parts(struct journal *j)
{
    takeover_stop(j);
    replay_stop(j);
    lease_stop(j);
    append_stop(j);
    checkpoint_stop(j);
    ranges_stop(j);
    commit_stop(j);
    garbage_stop(j);
    journal_fetch_release(&j->rollback.fetch);
    writer_put_cancel(&j->space.put);
    closing_stop(j);
    reads_stop(j);
}

void journal_free(struct journal *j)
{
    ssd_warn_if_abandoned(j);
    stop_parts(j);
    loop_timer_release(&j->timer);
    journal_root_release(&j->root);
    free(j->pin_requests.v);
    free(j->plans.scopes);
    free(j->scopes.v);
    pin_budget_release(&j->space.budget);
    room_watch_release(&j->space.watch);
    free(j);
}

/* A journal serves as soon as the committed root has no ids under which an earlier holder could still add records.  A tool does not
 * read or append, so it need not wait for that. */
static void open_step(struct journal *j)
{
    if (j->phase != PHASE_RECOVERING || (journal_has_user(j) && j->commit.has_inherited))
        return;
    CHECK(!journal_has_user(j) || j->ranges.inherited_count == 0);
    j->phase = PHASE_SERVING;
    if (j->goal == GOAL_SERVE)
        j->ops->opened(j->arg);
}

static void progress_step(struct journal *j)
{
    if (!j->has_progress || j->phase != PHASE_SERVING || !journal_has_user(j))
        return;
    j->has_progress = false;
    j->ops->progress(j->arg);
}

static void run_steps(void *arg)
{
    /* closing_step() comes last: it concludes from idle parts that their work is done. */
    static void (*const steps[])(struct journal * j) = {
        lease_step, replay_step,     open_step,   append_step, space_step,   progress_step, pins_step,
        plans_step, checkpoint_step, ranges_step, commit_step, garbage_step, report_step,   closing_step,
    };
    struct journal *j = arg;

    for (size_t i = 0; i < ARRAY_LEN(steps) && !j->is_ending; i++)
        steps[i](j);
    if (verify_enabled && !j->is_ending && j->phase > PHASE_LOADING)
        journal_verify(j);
    if (!j->is_ending || closing_after_failure(j))
        return;
    stop_parts(j);
    j->phase = PHASE_RELEASED;
    j->ops->closed(j->arg, j->rc, j->error);
    journal_free(j);
}

int journal_open(const struct journal_client *client, const struct journal_open_options *options, const struct journal_ops *ops,
                 void *arg, struct journal **out)
{
    const char *name = options->id == 0 && options->name != NULL ? options->name : "";

    if ((options->id == 0 && name[0] == '\0') || strlen(name) >= JOURNAL_NAME_MAX || client->holder == 0 ||
        client->lease_ms < JOURNAL_LEASE_MIN_MS || client->lease_ms > JOURNAL_LEASE_MAX_MS)
        return DFS_EINVAL;
    struct journal *j = calloc(1, sizeof *j);
    if (j == NULL)
        return DFS_ENOMEM;
    j->client = client;
    j->ops = ops;
    j->arg = arg;
    j->force = options->force;
    j->accept_loss = options->accept_loss;
    j->skips_manifest = options->skips_manifest;
    j->undo.is_wanted = options->sets_undo_pin;
    j->takeover.next_epoch = options->next_epoch;
    j->takeover.attachment = options->attachment;
    if (options->next_epoch != 0 && options->name != NULL)
        snprintf(j->takeover.name, sizeof j->takeover.name, "%s", options->name);
    j->reg.id = options->id;
    snprintf(j->reg.name, sizeof j->reg.name, "%s", name);
    TAILQ_INIT(&j->reads);
    ranges_init(j);
    TAILQ_INIT(&j->checkpoint.blobs);
    loop_timer_init(&j->timer, client->objects->loop, run_steps, j);
    takeover_start(j);
    journal_wake(j);
    *out = j;
    return 0;
}

void journal_close(struct journal *j)
{
    if (j->goal != GOAL_SERVE)
        return;
    j->goal = GOAL_CLOSE;
    j->closing.since_ms = journal_now_ms(j);
    if (j->phase == PHASE_TAKING)
        journal_end(j);
    journal_wake(j);
}

void journal_remove(struct journal *j)
{
    CHECK(journal_has_user(j) && !j->ranges.has_unread_tail);
    j->goal = GOAL_REMOVE;
    journal_wake(j);
}

void journal_abort(struct journal *j)
{
    journal_fail(j, DFS_ECANCELLED, "the journal was stopped");
    repeated_call_cancel(&j->closing.call);
    journal_wake(j);
}

uint64_t journal_id(const struct journal *j)
{
    return j->reg.id;
}

struct rate_limit journal_limit(const struct journal *j)
{
    return j->reg.limit;
}

const struct attachment *journal_attachment(const struct journal *j)
{
    return &j->reg.attachment;
}

uint64_t journal_epoch(const struct journal *j)
{
    return j->reg.epoch;
}
