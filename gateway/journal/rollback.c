/* A rollback is one checkpoint, whose user is this file.  It retires the needles that only the current checkpoint uses, and revives
 * those of the pin: their runs leave the root and the dead lists.  No garbage job runs and no pin changes before that root is
 * built, so the pin keeps those needles in every earlier root. */
#include "gateway/journal/rollback.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/state.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

static int compare_needles(const void *left, const void *right)
{
    const struct fid *a = &((const struct journal_needle *)left)->fid, *b = &((const struct journal_needle *)right)->fid;

    if (a->volume_id != b->volume_id)
        return a->volume_id < b->volume_id ? -1 : 1;
    return (a->key > b->key) - (a->key < b->key);
}

static bool is_in_target(const struct journal_rollback *r, const struct fid *fid)
{
    const struct journal_needle key = {.fid = *fid};

    return r->target.count > 0 && bsearch(&key, r->target.v, r->target.count, sizeof key, compare_needles) != NULL;
}

/* journal_retire() makes a run of each needle.  `born` and `died` cannot decide this, because after an earlier rollback they also
 * enclose checkpoints that do not use the needle. */
static bool is_revived(const struct journal *j, const struct dead_run *run)
{
    return run->count == 1 && is_in_target(j->rollback.request, &run->first);
}

/* ---- the journal's part ---- */

/* The other runs of the list join those of the checkpoint, and so does the list's own needle. */
static void on_list_read(struct fetch *f, int rc)
{
    struct journal *j = CONTAINER_OF(f, struct journal, rollback.fetch);
    struct dead_runs runs = {0}, *dead = &j->checkpoint.dead;

    if (rc == 0)
        rc = dead_list_decode(&j->root, f->needle, &runs);
    if (rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT)
        log_warning("journal '%s': a dead list is lost, so its needles will not be deleted: %s", j->root.name, dfs_err_text(rc));
    else if (rc != 0)
        journal_fail(j, rc, "cannot read a dead list: %s", dfs_err_text(rc));
    for (uint32_t i = 0; i < runs.count; i++)
        if (!is_revived(j, &runs.v[i]))
            journal_allocated(j, dead_runs_add(dead, &runs.v[i]));
    journal_allocated(j, dead_runs_add(dead, &(struct dead_run){f->req.fid, .count = 1}));
    free(runs.v);
    journal_fetch_release(f);
    j->rollback.is_reading = false;
    j->rollback.lists_read++;
    journal_wake(j);
}

bool rollback_reads_lists(struct journal *j)
{
    struct rollback *r = &j->rollback;

    if (r->request == NULL || r->lists_read == j->root.lists.count)
        return false;
    if (!r->is_reading) {
        r->is_reading = true;
        r->fetch.req = (struct fetch_request){.fid = j->root.lists.v[r->lists_read].fid, .done = on_list_read};
        journal_fetch_start(j->client->objects, &r->fetch);
    }
    return true;
}

void rollback_apply(struct journal *j)
{
    const struct journal_rollback *r = j->rollback.request;
    struct dead_runs *dead = &j->root.dead;
    uint32_t kept = 0;

    if (r == NULL)
        return;
    for (uint32_t i = 0; i < dead->count; i++)
        if (!is_revived(j, &dead->v[i]))
            dead->v[kept++] = dead->v[i];
    dead->count = kept;
    j->root.lists.count = 0;
    if (j->root.is_removed)
        journal_rename(j, j->root.name);
    j->rollback.request = NULL;
    if (journal_pin_is_undo(r->pin)) {
        struct journal_request unpin = {.kind = JOURNAL_REQUEST_UNPIN};

        snprintf(unpin.name, sizeof unpin.name, "%s", r->pin);
        pins_request(j, &unpin);
    }
}

/* ---- the user's part ---- */

static void on_load(void *arg, struct bytes manifest)
{
    struct journal_rollback *r = arg;
    struct journal *j = r->journal;
    const struct journal_pin *pin = journal_pins_find(&j->root.pins, r->pin);

    (void)manifest;
    if (pin != NULL)
        j->rollback.usage = (struct journal_usage){.size_bytes = pin->size_bytes, .live_bytes = pin->live_bytes};
    for (size_t i = 0; i < r->target.count; i++)
        j->rollback.usage.stored_bytes += r->target.v[i].bytes;
    journal_loaded(j, pin != NULL ? 0 : DFS_ENOTFOUND, "the pin does not exist");
    journal_close(j);
}

static void on_checkpoint(void *arg)
{
    struct journal_rollback *r = arg;
    int rc = 0;

    for (size_t i = 0; i < r->current.count && rc == 0; i++)
        if (!is_in_target(r, &r->current.v[i].fid))
            rc = journal_retire(r->journal, &r->current.v[i]);
    journal_allocated(r->journal, rc != 0 ? rc : journal_checkpoint_finish(r->journal, r->manifest));
}

static void on_report(void *arg, struct journal_report *report)
{
    report->usage = ((const struct journal_rollback *)arg)->journal->rollback.usage;
}

static void ignore_event(void *arg)
{
    (void)arg;
}

static void ignore_request(void *arg, const struct journal_request *request)
{
    (void)arg, (void)request;
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct journal_rollback *r = arg;
    bool is_committed = r->journal->rollback.request == NULL && r->journal->checkpoint.state == CHECKPOINT_IDLE;

    r->journal = NULL;
    snprintf(r->error, sizeof r->error, "%s", error);
    r->done(r, is_committed ? 0 : rc);
}

int journal_rollback_start(const struct journal_client *client, struct journal_rollback *r)
{
    static const struct journal_ops ops = {.load = on_load,
                                           .checkpoint = on_checkpoint,
                                           .committed = ignore_event,
                                           .progress = ignore_event,
                                           .request = ignore_request,
                                           .report = on_report,
                                           .closed = on_closed};
    const struct journal_open_options options = {
        .id = r->journal_id, .next_epoch = r->next_epoch, .skips_manifest = true, .sets_undo_pin = true};
    int rc = journal_open(client, &options, &ops, r, &r->journal);

    if (rc == 0)
        r->journal->rollback.request = r;
    if (r->target.count > 0)
        qsort(r->target.v, r->target.count, sizeof *r->target.v, compare_needles);
    return rc;
}
