/* Fills, seals and commits batches.  A batch is kept until its commit has a response, so that it can be stored again. */
#include "gateway/fs/mount/commits.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/fs/mount/batch.h"
#include "gateway/fs/mount/cleaning.h"
#include "gateway/fs/mount/destinations.h"
#include "gateway/fs/mount/held_writes.h"
#include "gateway/fs/mount/needle_write.h"
#include "gateway/fs/mount/pace.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define OPEN_MS        2500u /* a batch is sealed at this age, so that it is committed within 5 s */
#define OVERHEAD_BYTES 4096u /* that a batch counts for, beside its data */

/* Many writers fill their batches at the same time, and the volume servers would be idle until then. */
#define EARLY_OPEN_BYTES   (2 * FS_NEEDLE_BYTES)
#define EARLY_BATCH_BYTES  (512u << 10)
#define EARLY_WRITES_BYTES (16u << 20)

struct commit {
    struct operation op;
    uint32_t batch_count; /* the first ones of the file; 0 once they have been dropped */
    bool is_diverted;
};

/* ---- batches ---- */

static void account(struct mount *m, struct batch *b, uint32_t charged_bytes)
{
    struct open_file *f = b->vnode->file;
    uint32_t paced_bytes = charged_bytes != 0 && b->state != BATCH_HELD ? b->write.data.used : 0;

    pace_count_batch(m, &b->paced, (struct pace_share){.bytes = paced_bytes, .is_open = b->state == BATCH_OPEN});
    if (b->state == BATCH_HELD) {
        m->held_bytes = m->held_bytes - b->charged_bytes + charged_bytes;
    } else {
        m->buffered_bytes = m->buffered_bytes - b->charged_bytes + charged_bytes;
        b->charged->buffered_bytes = b->charged->buffered_bytes - b->charged_bytes + charged_bytes;
    }
    if (b->state == BATCH_OPEN)
        m->open_bytes = m->open_bytes - b->charged_bytes + charged_bytes;
    f->dirty_bytes = f->dirty_bytes - b->counted_bytes + b->write.data.used;
    b->charged_bytes = charged_bytes;
    b->counted_bytes = b->write.data.used;
}

static void recharge(struct mount *m, struct batch *b)
{
    account(m, b, OVERHEAD_BYTES + b->write.data.capacity);
}

static void on_stored(struct needle_write *w, int error)
{
    struct batch *b = CONTAINER_OF(w, struct batch, write);
    struct mount *m = w->mount;
    struct vnode *v = b->vnode;

    b->state = BATCH_READY;
    b->error = error;
    v->references++;
    commits_advance(m, v);
    vnode_unref(m, v);
}

/* The caller puts it in the queues of its file and of the mount. */
static struct batch *new_batch(struct mount *m, struct vnode *v)
{
    struct batch *b = calloc(1, sizeof *b);

    if (b == NULL)
        return NULL;
    *b = (struct batch){
        .vnode = v,
        .charged = destination_of(m, v),
        .state = BATCH_OPEN,
        .opened_ms = mount_now_ms(m),
        .write = {.data.pool = &m->buffers, .done = on_stored},
    };
    v->references++;
    TAILQ_INSERT_TAIL(&m->open_batches, b, open_link);
    recharge(m, b);
    return b;
}

static void end_opening(struct mount *m, struct batch *b)
{
    if (b->state != BATCH_OPEN)
        return;
    TAILQ_REMOVE(&m->open_batches, b, open_link);
    m->open_bytes -= b->charged_bytes;
    b->state = BATCH_READY;
}

static void note_oldest(struct open_file *f)
{
    const struct batch *oldest = TAILQ_FIRST(&f->batches);

    f->oldest_destination = oldest != NULL ? oldest->charged : NULL;
    if (oldest == NULL)
        f->writers = (struct file_writers){0};
}

void batch_free(struct mount *m, struct batch *b)
{
    end_opening(m, b);
    needle_write_reset(&b->write);
    dirty_release(&b->write.data);
    account(m, b, 0);
    TAILQ_REMOVE(&b->vnode->file->batches, b, link);
    note_oldest(b->vnode->file);
    if (b->state != BATCH_HELD)
        TAILQ_REMOVE(&m->all_batches, b, all_link);
    vnode_unref(m, b->vnode);
    free(b);
}

static bool may_defer(struct mount *m, const struct batch *b)
{
    return b->write.data.used <= min_u64(destination_of(m, b->vnode)->deferrable_bytes, FS_COMMIT_DATA_MAX) &&
           needle_write_extent_count(&b->write) <= FS_COMMIT_EXTENTS_MAX;
}

/* Stores the batch unless its bytes can go into its commit. */
static void store(struct mount *m, struct batch *b)
{
    end_opening(m, b);
    needle_write_reset(&b->write);
    b->state = BATCH_READY;
    int rc = dirty_pack(&b->write.data);
    bool needs_needle = b->write.data.used > 0 && b->append_offset + dirty_end(&b->write.data) > FS_INLINE_BYTES;

    b->is_deferred = rc == 0 && needs_needle && may_defer(m, b);
    if (rc != 0) {
        b->error = ENOMEM;
    } else if (needs_needle && !b->is_deferred) {
        b->state = BATCH_STORING;
        needle_write_begin(m, b->vnode, &b->write);
    }
    recharge(m, b);
}

static struct batch *open_batch_of(const struct vnode *v)
{
    struct batch *b = TAILQ_LAST(&v->file->batches, batch_queue);

    return b != NULL && b->state == BATCH_OPEN ? b : NULL;
}

void commits_flush(struct mount *m, struct vnode *v)
{
    struct batch *b = open_batch_of(v);

    if (b == NULL)
        return;
    store(m, b);
    commits_advance(m, v);
}

void commits_make_room(struct mount *m, struct vnode *v)
{
    const struct batch *b = open_batch_of(v);

    if (b == NULL)
        return;
    if (mount_now_ms(m) - b->opened_ms >= OPEN_MS / 2 || b->write.data.used + MOUNT_IO_BYTES_MAX >= FS_NEEDLE_BYTES)
        commits_flush(m, v);
}

static void flush_oldest(struct mount *m)
{
    struct vnode *v = TAILQ_FIRST(&m->open_batches)->vnode;

    v->references++;
    commits_flush(m, v);
    vnode_unref(m, v);
}

void commits_seal_for_limit(struct mount *m, struct vnode *v)
{
    const struct batch *b = open_batch_of(v);

    if (b != NULL && b->write.data.used >= pace_batch_bytes(m))
        commits_flush(m, v);
    while (pace_has_too_much_open(m))
        flush_oldest(m);
}

void commits_tick(struct mount *m)
{
    while (!TAILQ_EMPTY(&m->open_batches) && mount_now_ms(m) - TAILQ_FIRST(&m->open_batches)->opened_ms >= OPEN_MS)
        flush_oldest(m);
}

void commits_await(struct operation *op, operation_step *resume)
{
    struct open_file *f = op->vnode->file;

    commits_flush(op->mount, op->vnode);
    if (f->done_batch == f->last_batch)
        resume(op);
    else
        operation_wait(op, &f->flush_waiters, f->last_batch, resume);
}

bool commits_misjudge_size(const struct vnode *v)
{
    const struct open_file *f = v->file;
    const struct batch *b;
    uint64_t size = v->size;

    if (f->last_append_batch <= f->done_batch)
        return false;
    if (!v->is_current)
        return true;
    TAILQ_FOREACH (b, &f->batches, link) {
        uint64_t end = dirty_end(&b->write.data);

        size = b->appends ? size + end : max_u64(size, end);
    }
    return size != max_u64(v->size, f->dirty_size);
}

static bool is_own_file_stalled(const struct operation *op)
{
    return file_is_stalled(op->mount, op->vnode->file);
}

void commits_await_size_unless_stalled(struct operation *op, operation_step *resume)
{
    struct open_file *f = op->vnode->file;
    bool is_misjudged = commits_misjudge_size(op->vnode);

    if (is_misjudged)
        commits_flush(op->mount, op->vnode);
    if (is_misjudged && f->done_batch != f->last_batch)
        operation_wait_unless(op, &f->flush_waiters, f->last_batch, is_own_file_stalled, resume);
    else
        resume(op);
}

void commits_await_size(struct operation *op, operation_step *resume)
{
    if (commits_misjudge_size(op->vnode))
        commits_await(op, resume);
    else
        resume(op);
}

void commits_await_unless_stalled(struct operation *op, operation_step *resume)
{
    if (operation_file_stalled_ms(op) >= MOUNT_OUTAGE_MS) {
        resume(op);
        return;
    }
    op->resumes_in_outage = true;
    commits_await(op, resume);
}

void commits_await_inode(struct operation *op, uint64_t id, operation_step *resume)
{
    struct vnode *v = vnode_find(op->mount, id);

    if (!vnode_is_dirty(v)) {
        resume(op);
        return;
    }
    operation_use_vnode(op, v);
    commits_await(op, resume);
}

/* needs() may be costly, so it is asked only when nothing else is left. */
static bool may_pass_batches(const struct operation *op)
{
    const struct mount *m = op->mount;
    const struct batch *b;

    TAILQ_FOREACH (b, &m->all_batches, all_link)
        if (b->serial <= op->awaited && !file_is_stalled(m, b->vnode->file))
            return false;
    TAILQ_FOREACH (b, &m->all_batches, all_link) {
        const struct open_file *f = b->vnode->file;

        if (b->serial <= op->awaited && b == TAILQ_FIRST(&f->batches) && op->needs(op, f))
            return false;
    }
    return true;
}

void commits_await_all(struct operation *op, operation_step *resume)
{
    struct mount *m = op->mount;

    while (!TAILQ_EMPTY(&m->open_batches))
        flush_oldest(m);
    if (TAILQ_EMPTY(&m->all_batches))
        resume(op);
    else
        operation_wait_unless(op, &m->flush_waiters, m->last_serial, may_pass_batches, resume);
}

/* ---- buffering ---- */

/* Makes the batch the last for which operations wait. */
static void give_numbers(struct mount *m, struct batch *b)
{
    b->vnode->file->last_batch++;
    b->number = b->vnode->file->last_batch;
    m->last_serial++;
    b->serial = m->last_serial;
    TAILQ_INSERT_TAIL(&m->all_batches, b, all_link);
}

/* NULL: out of memory, or a commit has failed in the middle of a write, and the batches are held. */
static struct batch *open_batch(struct mount *m, struct vnode *v)
{
    struct batch *b = open_batch_of(v);

    if (b != NULL || v->file->hold.error != 0)
        return b;
    b = new_batch(m, v);
    if (b == NULL)
        return NULL;
    TAILQ_INSERT_TAIL(&v->file->batches, b, link);
    note_oldest(v->file);
    give_numbers(m, b);
    return b;
}

/* An append is never divided, so that no other host's bytes come between its parts. */
static bool accepts(const struct batch *b, size_t bytes, bool appends)
{
    const struct dirty *d = &b->write.data;

    if (d->used == 0)
        return true;
    return b->appends == appends && d->range_count + 2 <= FS_COMMIT_EXTENTS_MAX &&
           (appends ? bytes : 1) <= FS_NEEDLE_BYTES - d->used;
}

/* Returns the number of bytes that it has added, or 0 if memory has run out. */
static size_t add_to_batch(struct mount *m, struct batch *b, uint64_t offset, struct bytes data, bool appends)
{
    struct open_file *f = b->vnode->file;
    struct dirty *d = &b->write.data;
    uint64_t size = max_u64(b->vnode->size, f->dirty_size);

    data.n = min_u64(data.n, FS_NEEDLE_BYTES - d->used);
    if (!appends)
        data.n = min_u64(data.n, pace_batch_bytes(m));
    if (d->used == 0) {
        b->appends = appends;
        b->append_offset = appends ? size : 0;
        if (f->dirty_bytes >= FS_NEEDLE_BYTES) /* the batch will probably fill up, and growing would copy it */
            (void)dirty_reserve(d, pace_batch_bytes(m));
    }
    int rc = dirty_add(d, appends ? d->used : offset, data);

    recharge(m, b);
    if (rc != 0)
        return 0;
    f->dirty_size = max_u64(f->dirty_size, (appends ? size : offset) + data.n);
    if (appends)
        f->last_append_batch = b->number;
    if (d->used >= EARLY_BATCH_BYTES)
        needle_writes_prepare(m);
    return data.n;
}

static bool is_due(const struct mount *m, const struct batch *b)
{
    uint32_t used = b->write.data.used;

    return used == FS_NEEDLE_BYTES || (used >= EARLY_BATCH_BYTES && m->open_bytes - b->charged_bytes > EARLY_OPEN_BYTES &&
                                       m->running_write_bytes < EARLY_WRITES_BYTES);
}

int commits_add_data(struct mount *m, struct vnode *v, uint64_t offset, struct bytes data, bool appends)
{
    while (data.n > 0) {
        struct batch *b = open_batch(m, v);
        size_t added = 0;

        if (b == NULL)
            return DFS_ENOMEM;
        if (accepts(b, data.n, appends)) {
            added = add_to_batch(m, b, offset, data, appends);
            if (added == 0)
                return DFS_ENOMEM;
        }
        if (added < data.n || is_due(m, b))
            commits_flush(m, v);
        offset += added;
        data = bytes_of(data.p + added, data.n - added);
    }
    while (m->open_bytes > m->options.buffer_bytes / 2)
        flush_oldest(m);
    return 0;
}

static void merge_attributes(struct mount_attributes *to, const struct mount_attributes *from)
{
    to->mask |= from->mask;
    if ((from->mask & FS_SET_MODE) != 0)
        to->mode = from->mode;
    if ((from->mask & FS_SET_UID) != 0)
        to->uid = from->uid;
    if ((from->mask & FS_SET_GID) != 0)
        to->gid = from->gid;
    if ((from->mask & FS_SET_ATIME) != 0)
        to->atime = from->atime;
    if ((from->mask & FS_SET_MTIME) != 0)
        to->mtime = from->mtime;
}

int commits_add_attributes(struct mount *m, struct vnode *v, const struct mount_attributes *a, struct timespec changed)
{
    if (open_batch(m, v) == NULL)
        return DFS_ENOMEM;
    merge_attributes(&v->file->unsent, a);
    v->file->changed = changed;
    return 0;
}

bool commits_copy(const struct vnode *v, uint64_t offset, uint32_t length, char *to, char *is_set)
{
    const struct batch *b;
    bool has_any = false;

    TAILQ_FOREACH (b, &v->file->batches, link) {
        if (b->appends || !dirty_overlaps(&b->write.data, offset, length))
            continue;
        has_any = true;
        if (to != NULL)
            dirty_copy(&b->write.data, offset, length, to, is_set);
    }
    return has_any;
}

uint64_t commits_end(const struct vnode *v)
{
    const struct batch *b;
    uint64_t end = 0;

    TAILQ_FOREACH (b, &v->file->batches, link)
        if (!b->appends)
            end = max_u64(end, dirty_end(&b->write.data));
    return end;
}

uint64_t commits_bytes_beyond(const struct vnode *v, uint64_t offset)
{
    const struct batch *b;
    uint64_t bytes = 0;

    TAILQ_FOREACH (b, &v->file->batches, link) {
        for (uint32_t i = 0; i < b->write.data.range_count; i++) {
            const struct dirty_range *r = &b->write.data.ranges[i];

            bytes += max_u64(r->offset + r->length, offset) - max_u64(r->offset, offset);
        }
    }
    return bytes;
}

/* ---- the end of batches ---- */

void batch_hold(struct mount *m, struct batch *b)
{
    end_opening(m, b);
    needle_write_reset(&b->write);
    TAILQ_REMOVE(&m->all_batches, b, all_link);
    account(m, b, 0);
    b->state = BATCH_HELD;
    b->error = 0;
    recharge(m, b);
}

void batch_retry(struct mount *m, struct batch *b)
{
    CHECK(b->state == BATCH_HELD);
    account(m, b, 0);
    give_numbers(m, b);
    store(m, b);
}

/* The serial number up to which all batches of the mount have ended. */
static uint64_t done_serial(const struct mount *m)
{
    const struct batch *oldest = TAILQ_FIRST(&m->all_batches);

    return oldest != NULL ? oldest->serial - 1 : m->last_serial;
}

void batches_end_hold(struct mount *m, struct open_file *f)
{
    if (f->hold.error != 0)
        TAILQ_REMOVE(&m->held_files, f, hold.link);
    f->hold.error = 0;
}

void batches_finish(struct mount *m, struct vnode *v, uint32_t count)
{
    struct open_file *f = v->file;

    for (; count > 0 && !TAILQ_EMPTY(&f->batches); count--)
        batch_free(m, TAILQ_FIRST(&f->batches));
    if (TAILQ_EMPTY(&f->batches) || f->hold.error != 0)
        f->done_batch = f->last_batch;
    else
        f->done_batch = TAILQ_FIRST(&f->batches)->number - 1;
    f->sending.mask = 0;
    if (TAILQ_EMPTY(&f->batches)) {
        f->dirty_size = 0;
        f->unsent.mask = 0;
        f->commits_singly = false;
        batches_end_hold(m, f);
        f->hold = (struct write_hold){0};
    }
    operations_resume(&f->flush_waiters, f->done_batch);
    operations_resume(&m->flush_waiters, done_serial(m));
    operations_resume_exempt(m);
    for (struct destination *d = &m->base; d != NULL; d = d->next)
        if (!TAILQ_EMPTY(&d->throttled) && !destination_is_throttled(m, d))
            operations_resume(&d->throttled, 0);
}

void batch_visit_ranges(struct mount *m, const struct batch *b, uint64_t offset,
                        void (*visit)(struct lost_writes *l, uint64_t inode, uint64_t start, uint64_t end))
{
    for (uint32_t i = 0; i < b->write.data.range_count && !b->appends; i++) {
        const struct dirty_range *r = &b->write.data.ranges[i];

        if (r->offset + r->length > offset)
            visit(&m->lost, b->vnode->id, max_u64(r->offset, offset), r->offset + r->length);
    }
}

static void finish_committed(struct mount *m, struct vnode *v, uint32_t count)
{
    const struct batch *b = TAILQ_FIRST(&v->file->batches);

    for (uint32_t i = 0; i < count && m->lost.count > 0; i++) {
        batch_visit_ranges(m, b, 0, lost_writes_remove);
        b = TAILQ_NEXT(b, link);
    }
    batches_finish(m, v, count);
}

void batches_note_failure(const struct vnode *v, int error, const char *consequence)
{
    static struct log_gate gate;
    uint64_t suppressed;

    v->file->failures++;
    v->file->last_failure = error;
    if (log_every(&gate, GRANT_TROUBLE_LOG_MS, &suppressed))
        log_error("cannot commit %" PRIu64 " bytes that were written to the inode %" PRIu64 ": %s%s", v->file->dirty_bytes,
                  fs_inode_number(v->id), strerror(error), consequence);
}

/* Appends have no known range, but they come only from local programs. */
static void report_loss(struct mount *m, struct vnode *v, int error)
{
    bool is_reported_once = m->export == NULL || batches_have_appends(v->file);
    struct mount_handle *h;
    const struct batch *b;

    TAILQ_FOREACH (b, &v->file->batches, link)
        if (m->export != NULL && b->number <= v->file->last_accepted_batch)
            batch_visit_ranges(m, b, 0, lost_writes_add);
    if (is_reported_once)
        v->unreported_error = error;
    LIST_FOREACH (h, &v->file->handles, link) {
        if (is_reported_once)
            h->sync_error = error;
        if (h->is_writable && !h->is_shared && h->error == 0)
            h->error = error;
    }
}

void commits_fail(struct mount *m, struct vnode *v, int error)
{
    if (!vnode_is_dirty(v))
        return;
    batches_note_failure(v, error, "");
    report_loss(m, v, error);
    m->last_commit_error = error;
    m->stop_commit_error = error;
    if (v->file->commit != NULL)
        v->file->commit->batch_count = 0;
    vnode_outdate(m, v);
    batches_finish(m, v, UINT32_MAX);
}

void commits_fail_buffered(struct mount *m, struct vnode *v, int error)
{
    v->file->failures++;
    v->file->last_failure = error;
    report_loss(m, v, error);
    commits_fail(m, v, error);
}

int commits_take_error(const struct mount *m, struct mount_handle *h)
{
    int error = h->error;

    if (error == 0)
        error = h->sync_error;
    if (error == 0)
        error = h->vnode->unreported_error;
    if (error == 0)
        error = h->vnode->file->hold.error;
    if (error == 0 && lost_writes_affect(&m->lost, h->vnode->id))
        error = EIO;
    h->sync_error = 0;
    h->vnode->unreported_error = 0;
    return error;
}

void commits_drop(struct mount *m, struct vnode *v)
{
    while (vnode_is_dirty(v))
        batch_free(m, TAILQ_FIRST(&v->file->batches));
}

/* ---- committing ---- */

/* Both halves keep the number, so that nobody takes the first for the whole. */
static int halve(struct mount *m, struct batch *b)
{
    if (b->write.data.used <= 1 || b->appends)
        return EIO;
    struct batch *second = new_batch(m, b->vnode);

    if (second == NULL)
        return EIO;
    TAILQ_INSERT_AFTER(&b->vnode->file->batches, b, second, link);
    second->number = b->number;
    second->serial = b->serial;
    TAILQ_INSERT_AFTER(&m->all_batches, b, second, all_link);
    if (dirty_split(&b->write.data, &second->write.data) != 0)
        return ENOMEM;
    store(m, b);
    store(m, second);
    return 0;
}

/* A later result announces the holder's limit again.  EIO: no batch was deferred. */
static int store_deferred(struct mount *m, struct open_file *f)
{
    struct batch *b;
    int error = EIO;

    destination_of(m, f->vnode)->deferrable_bytes = 0;
    TAILQ_FOREACH (b, &f->batches, link) {
        if (b->is_deferred) {
            store(m, b);
            error = 0;
        }
    }
    return error;
}

/* Returns 0 if the batches will be committed again. */
static int prepare_retry(struct commit *c, int error)
{
    struct mount *m = c->op.mount;
    struct open_file *f = c->op.vnode->file;
    struct batch *b = TAILQ_FIRST(&f->batches);

    merge_attributes(&f->sending, &f->unsent);
    f->unsent = f->sending;
    f->sending.mask = 0;
    if (error == E2BIG) {
        f->commits_singly = true;
        if (c->batch_count > 1)
            return 0;
        return halve(m, b);
    }
    if (error == FS_NOT_DEFERRED)
        return store_deferred(m, f);
    if (error != FS_GRANT_CLOSED)
        return error;
    for (uint32_t i = 0; i < c->batch_count; i++) {
        needle_write_note_closed(&b->write);
        store(m, b);
        b = TAILQ_NEXT(b, link);
    }
    return 0;
}

/* A buffered commit has one needle at most. */
static void hand_over_needle(const struct open_file *f, struct needle_write *to)
{
    struct batch *b = TAILQ_FIRST(&f->batches);

    while (b->write.id.grant_id == 0)
        b = TAILQ_NEXT(b, link);
    needle_write_move(to, &b->write);
}

/* The cache lacks the name of a new copy. */
static void note_copy(struct mount *m, struct vnode *v, const Fs__Conflict *conflict)
{
    if (conflict->inode == v->file->diversion.copy)
        return;
    v->file->diversion.copy = conflict->inode;
    log_error("writes to the inode %" PRIu64 " have followed a conflict, and that data is kept %sas '%.*s'", fs_inode_number(v->id),
              conflict->outcome == FS__CONFLICT__OUTCOME__TRASHED ? "in the trash " : "",
              (int)min_u64(conflict->name.len, FS_NAME_MAX), conflict->name.len != 0 ? (const char *)conflict->name.data : "");
    vnodes_reset(m);
}

static void on_committed(struct operation *op, const struct outcome *outcome)
{
    struct commit *c = CONTAINER_OF(op, struct commit, op);
    struct mount *m = op->mount;
    struct vnode *v = op->vnode;
    int error = 0;

    v->file->commit = NULL;
    if (outcome->kept_needle != NULL && c->batch_count != 0)
        hand_over_needle(v->file, outcome->kept_needle);
    if (!outcome->is_predicted)
        v->buffered_writes = 0;
    if (outcome->error == 0 && outcome->result->inodes[0]->version < v->version) /* reads have put the batches over newer bytes */
        vnode_outdate(m, v);
    if (batches_have_appends(v->file)) /* they may end beyond the size that the kernel was given for them */
        vnode_outdate(m, v);
    if (c->is_diverted && outcome->error == 0 && outcome->result->n_conflicts != 0)
        note_copy(m, v, outcome->result->conflicts[0]);
    if (c->is_diverted) /* the pages have bytes that the file lacks */
        vnode_outdate(m, v);
    if (c->batch_count == 0)
        vnode_outdate(m, v);
    else if (outcome->error == 0)
        finish_committed(m, v, c->batch_count);
    else
        error = prepare_retry(c, outcome->error);
    if (error != 0)
        held_writes_hold_or_fail(m, v, error);
    if (outcome->error == 0 && !c->is_diverted)
        cleaning_consider(m, v, outcome->result->cleaning);
    commits_advance(m, v);
    operation_free(op);
}

Fs__Attributes commits_encode_attributes(const struct mount_attributes *a)
{
    return *FS_MESSAGE(Attributes, attributes, .mask = a->mask, .mode = a->mode, .uid = a->uid, .gid = a->gid,
                       .atime_s = a->atime.tv_sec, .atime_ns = (uint32_t)a->atime.tv_nsec, .mtime_s = a->mtime.tv_sec,
                       .mtime_ns = (uint32_t)a->mtime.tv_nsec, .cleared_bits = a->cleared_bits);
}

static bool fits_in_commit(const struct batch *b, const struct extent_list *list)
{
    uint32_t data_bytes = b->write.id.grant_id == 0 ? b->write.data.used : 0;

    return list->extent_count + needle_write_extent_count(&b->write) <= FS_COMMIT_EXTENTS_MAX &&
           list->data_bytes + data_bytes <= FS_COMMIT_DATA_MAX;
}

/* Takes as many batches as are ready and fit in one call. */
static int prepare_commit(struct commit *c, const struct mount_attributes *a)
{
    struct open_file *f = c->op.vnode->file;
    const struct diversion *d = &f->diversion;
    uint32_t most = f->commits_singly || f->is_cleaning_overdue ? 1 : FS_COMMIT_NEEDLES_MAX;
    struct extent_list list = {0};
    bool defers = false;
    int rc = 0;

    c->batch_count = 0;
    c->is_diverted = TAILQ_FIRST(&f->batches)->number <= d->last_batch;
    for (struct batch *b = TAILQ_FIRST(&f->batches); rc == 0 && c->batch_count < most; b = TAILQ_NEXT(b, link)) {
        if (b == NULL || b->state != BATCH_READY || b->error != 0 || !fits_in_commit(b, &list))
            break;
        if (c->is_diverted && b->number > d->last_batch)
            break;
        rc = needle_write_describe(&b->write, b->appends, &list);
        defers |= b->is_deferred;
        c->batch_count++;
    }
    Fs__Attributes attributes = commits_encode_attributes(a);
    Fs__Diversion *diversion =
        FS_MESSAGE(Diversion, diversion, .copy = d->copy, .directory = d->directory, .uid = d->uid, .gid = d->gid);
    Fs__Commit *commit =
        FS_MESSAGE(Commit, commit, .inode = c->op.vnode->id, .n_needles = list.needle_count, .needles = list.needles,
                   .n_extents = list.extent_count, .extents = list.extents, .attributes = &attributes, .defers = defers);

    if (c->is_diverted)
        commit->diversion = diversion;
    if (rc == 0)
        operation_prepare(&c->op, FS_CALL(COMMIT, commit, commit), on_committed);
    arena_release(&list.arena);
    return rc;
}

/* NULL: out of memory. */
static struct commit *new_commit(struct mount *m, struct vnode *v)
{
    struct commit *c = operation_new(m, NULL, sizeof *c);

    if (c == NULL)
        return NULL;
    operation_use_vnode(&c->op, v);
    if (prepare_commit(c, &v->file->unsent) == 0)
        return c;
    operation_free(&c->op);
    return NULL;
}

void commits_advance(struct mount *m, struct vnode *v)
{
    struct open_file *f = v->file;
    const struct batch *first = TAILQ_FIRST(&f->batches);

    if (f->commit != NULL || first == NULL || first->state != BATCH_READY ||
        (f->is_cleaning_overdue && !f->may_commit_while_overdue))
        return;
    if (first->error != 0) {
        held_writes_hold_or_fail(m, v, first->error);
        return;
    }
    struct commit *c = new_commit(m, v);

    if (c == NULL) {
        commits_fail(m, v, ENOMEM);
        return;
    }
    CHECK(c->batch_count > 0);
    c->op.time = f->changed;
    f->commit = c;
    f->sending = f->unsent;
    if (!c->is_diverted) /* later batches may need them */
        f->unsent.mask = 0;
    f->may_commit_while_overdue = false;
    operation_send(&c->op);
}

/* A commit that does not wait for the backlog is older than the change that has had the conflict. */
void commits_divert(struct mount *m, struct vnode *v, uint64_t copy)
{
    struct open_file *f = v->file;
    struct commit *c = f->commit;

    if (!vnode_is_dirty(v))
        return;
    if (f->diversion.last_batch <= f->done_batch)
        f->diversion = (struct diversion){.directory = v->home, .uid = v->uid, .gid = v->gid};
    f->diversion.last_batch = f->last_batch;
    if (copy != 0)
        f->diversion.copy = copy;
    bool awaits_backlog = c != NULL && (c->op.queue == &m->backlog.waiters || c->op.queue == &m->backlog.throttled);

    if (awaits_backlog && c->batch_count != 0 && prepare_commit(c, &f->sending) != 0) {
        operation_free(&c->op);
        f->commit = NULL;
        commits_fail(m, v, ENOMEM);
    }
    commits_flush(m, v);
}
