/* Revives the needles of the pin to which a journal is rolled back: their runs leave the root and the dead lists.  No garbage job
 * runs and no pin changes before that root is built, so the pin keeps those needles in every earlier root. */
#include "gateway/journal/state.h"

#include <stdio.h>
#include <stdlib.h>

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

/* This takes seconds for the largest disks, so it is done before there is a lease to renew. */
void revival_start(struct journal *j, struct journal_rollback *r)
{
    size_t kept = 0;

    j->rollback.request = r;
    if (r->target.count > 0)
        qsort(r->target.v, r->target.count, sizeof *r->target.v, compare_needles);
    for (size_t i = 0; i < r->current.count; i++)
        if (!is_in_target(r, &r->current.v[i].fid))
            r->current.v[kept++] = r->current.v[i];
    r->current.count = kept;
}

/* journal_retire() makes a run of each needle.  `born` and `died` cannot decide this, because after an earlier rollback they also
 * enclose checkpoints that do not use the needle. */
static bool is_revived(const struct journal *j, const struct dead_run *run)
{
    return run->count == 1 && is_in_target(j->rollback.request, &run->first);
}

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
    journal_allocated(j, dead_runs_add(dead, &(struct dead_run){.first = f->req.fid, .count = 1}));
    free(runs.v);
    journal_fetch_release(f);
    j->rollback.is_reading = false;
    j->rollback.lists_read++;
    journal_wake(j);
}

bool revival_reads_lists(struct journal *j)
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

void revival_apply(struct journal *j)
{
    const struct journal_rollback *r = j->rollback.request;
    const struct journal_pin *removal = journal_removal_pin(&j->root, &j->root.pins);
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
    if (removal != NULL && strcmp(removal->name, r->pin) == 0) {
        struct journal_request unpin = {.kind = JOURNAL_REQUEST_UNPIN};

        snprintf(unpin.name, sizeof unpin.name, "%s", r->pin);
        pins_request(j, &unpin);
    }
}
