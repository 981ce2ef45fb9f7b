/* What all parts of an open journal do with its shared state. */
#include "gateway/journal/state.h"

#include <stdarg.h>
#include <stdio.h>

#include "needle/err.h"

/* Each failed attempt to store a root adds a dead run.  Without a limit, the first root after an outage of a few days would be too
 * large to be read. */
#define DISCARDS_MAX 65536u

uint64_t journal_now_ms(const struct journal *j)
{
    return loop_now_ms(j->client->objects->loop);
}

static void wake_at(struct journal *j, uint64_t at_ms)
{
    if (loop_timer_pending(&j->timer) && j->wake_ms <= at_ms)
        return;
    j->wake_ms = at_ms;
    loop_timer_set(&j->timer, at_ms - min_u64(at_ms, journal_now_ms(j)));
}

void journal_wake(struct journal *j)
{
    wake_at(j, 0);
}

bool journal_time_has_come(struct journal *j, uint64_t at_ms)
{
    if (journal_now_ms(j) >= at_ms)
        return true;
    wake_at(j, at_ms);
    return false;
}

void journal_end(struct journal *j)
{
    j->is_ending = true;
    journal_wake(j);
}

void journal_fail(struct journal *j, int rc, const char *fmt, ...)
{
    va_list ap;

    if (j->is_ending)
        return;
    j->rc = rc;
    va_start(ap, fmt);
    vsnprintf(j->error, sizeof j->error, fmt, ap);
    va_end(ap);
    journal_end(j);
}

bool journal_allocated(struct journal *j, int rc)
{
    if (rc != 0)
        journal_fail(j, rc, "%s", dfs_err_text(rc));
    return rc == 0;
}

bool journal_has_user(const struct journal *j)
{
    return j->ops->load != NULL;
}

void journal_pass_on_verdict(struct journal *j, const struct register_call *call, int rc)
{
    if ((rc == 0 || rc == DFS_EBUSY) && !j->is_ending && j->ops->verdict != NULL)
        j->ops->verdict(j->arg, call->excluded_gateways, rc != 0 ? call->error : "");
}

bool journal_may_commit(const struct journal *j)
{
    return j->phase == PHASE_RECOVERING || j->phase == PHASE_SERVING;
}

void journal_rename(struct journal *j, const char *name)
{
    snprintf(j->commit.new_name, sizeof j->commit.new_name, "%s", name);
    j->commit.is_wanted = true;
    journal_wake(j);
}

bool journal_stays_removed(const struct journal *j)
{
    return j->root.is_removed && j->rollback.request == NULL;
}

bool journal_is_vanishing(const struct journal *j)
{
    return j->root.is_removed && j->checkpoint.committed == j->root.checkpoint && j->root.pins.count == 0;
}

static void discard(struct journal *j, const struct fid *fid, bool is_doubtful, uint64_t version)
{
    struct dead_run run = {.first = *fid, .count = 1, .is_doubtful = is_doubtful, .version = version};

    journal_allocated(j, dead_runs_add(&j->root.dead, &run));
}

void journal_discard(struct journal *j, const struct fid *fid, bool is_doubtful)
{
    discard(j, fid, is_doubtful, j->root.version);
}

void journal_discard_now(struct journal *j, const struct fid *fid, bool is_doubtful)
{
    if (j->root.dead.count < DISCARDS_MAX)
        discard(j, fid, is_doubtful, 0);
}
