/* A check reads the inode and the usage.  A commit that fails leaves its needles as garbage, so it is repeated only if
 * the usage allows it, and then ever more rarely. */
#include "gateway/fs/mount/held_writes.h"

#include "gateway/fs/mount/batch.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"
#include "net/sys/backoff.h"

#define CHECKS_PER_TICK 32u
#define RETRY_BACKOFF   ((struct backoff){.first_ms = 500, .limit_ms = 30000})

/* ---- held batches ---- */

/* An append must not be repeated after an unknown outcome, and reads could not place it. */
static bool may_hold(const struct mount *m, const struct vnode *v, int error)
{
    bool may_pass = error == EDQUOT || error == ENOSPC || error == EIO || error == EACCES || error == EROFS;

    return may_pass && m->export != NULL && !m->is_stopping && v->links != 0 && !batches_have_appends(v->file);
}

/* Writes that wait for their commit get the error, and changes of attributes that have joined it are sent alone. */
void held_writes_hold_or_fail(struct mount *m, struct vnode *v, int error)
{
    struct open_file *f = v->file;

    CHECK(f->commit == NULL && f->hold.error == 0);
    if (!may_hold(m, v, error)) {
        commits_fail(m, v, error);
        return;
    }
    batches_note_failure(v, error, "; the export keeps those that it has accepted, and tries again");
    for (struct batch *b = TAILQ_FIRST(&f->batches), *next; b != NULL; b = next) {
        next = TAILQ_NEXT(b, link);
        if (b->number > f->last_accepted_batch || b->write.data.range_count == 0)
            batch_free(m, b);
        else
            batch_hold(m, b);
    }
    f->hold.error = error;
    f->hold.version = 0;
    TAILQ_INSERT_HEAD(&m->held_files, f, hold.link);
    f->unsent.mask &= FS_SET_MTIME;
    f->dirty_size = commits_end(v);
    vnode_outdate(m, v);
    batches_finish(m, v, 0);
}

static void retry_held(struct mount *m, struct vnode *v)
{
    struct batch *b;

    batches_end_hold(m, v->file);
    TAILQ_FOREACH (b, &v->file->batches, link)
        batch_retry(m, b);
    v->file->last_accepted_batch = v->file->last_batch;
    commits_advance(m, v);
}

/* Drops the bytes from `size` on.  Those count as lost until the caller knows that the file was truncated. */
static void truncate_held(struct mount *m, struct vnode *v, uint64_t size)
{
    for (struct batch *b = TAILQ_FIRST(&v->file->batches), *next; b != NULL; b = next) {
        CHECK(b->state == BATCH_HELD);
        next = TAILQ_NEXT(b, link);
        batch_visit_ranges(m, b, size, lost_writes_add);
        dirty_truncate(&b->write.data, size);
        if (b->write.data.range_count == 0)
            batch_free(m, b);
    }
    v->file->dirty_size = commits_end(v);
    batches_finish(m, v, 0);
}

/* ---- the usage ---- */

/* Only the holder knows whether writes within the file fill holes.  Unless somebody waits, that is assumed. */
static uint64_t expected_growth(const struct operation *op)
{
    const struct vnode *v = op->vnode;
    uint64_t size = max_u64(v->size, v->file->dirty_size);

    if (op->request != NULL)
        return min_u64(commits_bytes_beyond(v, v->size), size - v->size);
    return min_u64(v->file->dirty_bytes, size - min_u64(size, v->live_bytes));
}

static void retry_if_promising(struct operation *op, const Fs__Usage *usage)
{
    struct write_hold *hold = &op->vnode->file->hold;
    uint64_t left_bytes = usage_left_bytes(usage);
    bool has_more_quota = hold->error == EDQUOT && left_bytes > hold->tried_left_bytes;

    if (usage->is_full)
        hold->next_try_ms = 0;
    if (usage->is_full || expected_growth(op) > left_bytes)
        return;
    if (!has_more_quota && !op->mount->is_stopping && mount_now_ms(op->mount) < hold->next_try_ms)
        return;
    hold->tries++;
    hold->next_try_ms = mount_now_ms(op->mount) + backoff_ms(RETRY_BACKOFF, hold->tries);
    hold->tried_left_bytes = left_bytes;
    retry_held(op->mount, op->vnode);
}

/* ---- other hosts ---- */

/* Writes that were held for hours must not replace what another host has written meanwhile. */
static void drop_if_overtaken(struct mount *m, struct vnode *v)
{
    struct write_hold *hold = &v->file->hold;

    if (hold->version == 0) {
        hold->version = v->version;
        hold->mtime = v->mtime;
    }
    uint64_t version = hold->version;
    bool has_own_mtime = is_same_time(v->mtime, hold->mtime) || is_same_time(v->mtime, v->file->unsent.mtime);

    if (v->emptied_version > version) {
        truncate_held(m, v, 0);
        vnode_outdate(m, v);
    } else if (v->links == 0 || !has_own_mtime) {
        commits_fail(m, v, hold->error);
    }
    lost_writes_observe(&m->lost, v->id, version, 0);
}

void held_writes_yield(struct mount *m, struct vnode *v, const struct mount_attributes *a)
{
    struct open_file *f = v->file;

    if (f->hold.error == 0)
        return;
    if ((a->mask & FS_SET_MTIME) != 0) {
        if (is_same_time(v->mtime, f->unsent.mtime))
            f->hold.mtime = v->mtime;
        f->unsent.mtime = a->mtime;
    }
    if (a->sets_size)
        truncate_held(m, v, a->size);
}

/* ---- checks ---- */

static void on_usage(struct operation *op, const struct outcome *outcome)
{
    const Fs__Usage *usage = outcome->result->subvolume_usage;

    if (outcome->error == 0 && held_writes_error(op->vnode) != 0)
        retry_if_promising(op, usage != NULL ? usage : &op->mount->usage);
    commits_await(op, op->settled);
}

static void on_inode(struct operation *op, const struct outcome *outcome)
{
    struct mount *m = op->mount;
    struct vnode *v = op->vnode;

    if (outcome->error == ESTALE)
        commits_fail(m, v, ESTALE);
    if (outcome->error == 0) {
        if (held_writes_error(v) != 0)
            drop_if_overtaken(m, v);
        lost_writes_observe(&m->lost, v->id, v->version, v->emptied_version);
    }
    if (outcome->error == 0 && held_writes_error(v) != 0)
        operation_call(op, FS_CALL(POLL, poll, FS_MESSAGE(Poll, poll, .subvolume = v->subvolume)), on_usage);
    else
        commits_await(op, op->settled); /* another check may have begun the commit */
}

static void check_file(struct operation *op)
{
    uint64_t id = op->vnode->id;

    if (held_writes_error(op->vnode) != 0 || lost_writes_affect(&op->mount->lost, id))
        operation_call(op, FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = id)), on_inode);
    else
        op->settled(op);
}

void held_writes_settle(struct operation *op, operation_step *resume)
{
    op->settled = resume;
    commits_await(op, check_file);
}

static void release_check(struct operation *op)
{
    op->mount->held_checks--;
}

/* A check begins in a later step of the loop, because it may change the list. */
void held_writes_tick(struct mount *m)
{
    const struct open_file *last = TAILQ_LAST(&m->held_files, file_queue);
    struct open_file *f = NULL;

    if (m->held_checks > 0)
        return;
    while (f != last && m->held_checks < CHECKS_PER_TICK) {
        struct operation *op = operation_new(m, NULL, sizeof *op);

        if (op == NULL)
            return;
        f = TAILQ_FIRST(&m->held_files);
        TAILQ_REMOVE(&m->held_files, f, hold.link);
        TAILQ_INSERT_TAIL(&m->held_files, f, hold.link);
        m->held_checks++;
        op->release = release_check;
        op->settled = operation_free;
        operation_use_vnode(op, f->vnode);
        operation_pause(op, 0, check_file);
    }
}
