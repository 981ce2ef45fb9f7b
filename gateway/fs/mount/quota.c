/* The mount knows only an upper bound of what its buffer adds to the usage, and the usage may be outdated.  So a write that may not
 * fit is judged again when the buffer is committed and the usage is fresh. */
#include "gateway/fs/mount/quota.h"

#include <fcntl.h>

#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/held_writes.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

/* The mount's regular polls do not bring the usage of subvolumes, so writes ask for it. */
#define SUBVOLUME_REFRESH_MS 500u
#define SUBVOLUME_EXPIRY_MS  15000u

struct deferred_write {
    struct operation op;
    quota_writer *admitted;
    uint64_t offset;
    int flags;
    size_t length;
    char data[];
};

static uint64_t size_of(const struct vnode *v)
{
    return max_u64(v->size, v->file->dirty_size);
}

/* The bytes of a write that lie beyond the end of the file. */
static uint64_t least_growth(const struct vnode *v, uint64_t offset, size_t length, int flags)
{
    uint64_t size = size_of(v);

    if ((flags & O_APPEND) != 0 || offset >= size)
        return length;
    return length - min_u64(length, size - offset);
}

/* The most that so many bytes within the file can add, by filling what is not stored yet. */
static uint64_t most_filling(const struct vnode *v, uint64_t bytes)
{
    uint64_t size = size_of(v);

    return min_u64(bytes, size - min_u64(size, v->live_bytes));
}

/* Whether the file has a quota beside that in the mount's usage. */
static bool has_own_quota(const struct mount *m, const struct vnode *v)
{
    return v->subvolume != m->usage.subvolume;
}

/* NULL: what the mount knows about the file's subvolume is missing or too old. */
static struct subvolume_quota *known_quota(const struct mount *m, const struct vnode *v)
{
    struct subvolume_quota *q = subvolume_quotas_find(&m->subvolume_quotas, v->subvolume);

    return q != NULL && mount_now_ms(m) - q->learned_ms < SUBVOLUME_EXPIRY_MS ? q : NULL;
}

static uint64_t quota_left(const struct mount *m, const struct vnode *v)
{
    if (!has_own_quota(m, v))
        return usage_left_bytes(&m->usage);
    const struct subvolume_quota *q = known_quota(m, v);

    return q != NULL ? min_u64(q->left_bytes, usage_left_bytes(&m->usage)) : 0;
}

/* The most that the buffer and a further write to `v` add to the usage.  Other subvolumes count only if the file system is near its
 * own quota.  Held writes do not count, because no wait would end them. */
static uint64_t most_growth(const struct mount *m, const struct vnode *v, size_t length, uint64_t growth)
{
    uint64_t total = growth + most_filling(v, v->file->dirty_bytes + length - growth);
    bool counts_all = m->buffered_bytes + length > usage_left_bytes(&m->usage);
    const struct open_file *f;

    LIST_FOREACH (f, &m->files, link)
        if (f != v->file && f->hold.error == 0 && (counts_all || f->vnode->subvolume == v->subvolume))
            total += most_filling(f->vnode, f->dirty_bytes);
    return total;
}

static bool surely_fits(const struct mount *m, const struct vnode *v, uint64_t offset, size_t length, int flags)
{
    uint64_t left = quota_left(m, v);

    return m->buffered_bytes + length <= left || most_growth(m, v, length, least_growth(v, offset, length, flags)) <= left;
}

/* As in most_growth(). */
static bool counts_for_quota(const struct operation *op, const struct open_file *f)
{
    const struct mount *m = op->mount;

    return f->vnode->subvolume == op->vnode->subvolume || m->buffered_bytes > usage_left_bytes(&m->usage);
}

static void ask_for_usage(struct operation *op);

static void on_usage(struct operation *op, const struct outcome *outcome)
{
    struct deferred_write *w = CONTAINER_OF(op, struct deferred_write, op);
    struct mount *m = op->mount;
    struct mount_request *r = op->request;
    bool fits = surely_fits(m, op->vnode, w->offset, w->length, w->flags);

    if (outcome->error != 0) {
        operation_end(op, outcome->error);
    } else if (r->is_abandoned) {
        operation_end(op, EINTR);
    } else if (held_writes_error(op->vnode) != 0) {
        operation_end(op, held_writes_error(op->vnode));
    } else if (least_growth(op->vnode, w->offset, w->length, w->flags) > quota_left(m, op->vnode)) {
        operation_end(op, EDQUOT);
    } else if (!fits && most_growth(m, op->vnode, 0, 0) > 0) { /* it must not take the room of writes that were accepted since */
        commits_await_all(op, ask_for_usage);
    } else {
        /* Only the holder knows whether the write fills a hole, so in doubt it waits for its own commit. */
        w->admitted(m, r, op->handle, w->offset, bytes_of(w->data, w->length), fits ? w->flags : w->flags | O_DSYNC);
        operation_free(op);
    }
}

static void ask_for_usage(struct operation *op)
{
    operation_prepare(op, FS_CALL(POLL, poll, FS_MESSAGE(Poll, poll, .subvolume = op->vnode->subvolume)), on_usage);
    operation_await_unnamed(op, operation_send);
}

static void on_refreshed(struct operation *op, const struct outcome *)
{
    operation_free(op);
}

static void refresh_quota(struct mount *m, const struct vnode *v)
{
    struct subvolume_quota *q = known_quota(m, v);

    if (q == NULL || mount_now_ms(m) - q->asked_ms < SUBVOLUME_REFRESH_MS)
        return;
    q->asked_ms = mount_now_ms(m);
    struct operation *op = operation_new(m, NULL, sizeof *op);

    if (op != NULL)
        operation_call(op, FS_CALL(POLL, poll, FS_MESSAGE(Poll, poll, .subvolume = v->subvolume)), on_refreshed);
}

void quota_admit(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data, int flags,
                 quota_writer *admitted)
{
    if (h->vnode->links == 0 && !h->vnode->file->may_be_unnamed)
        vnode_report_unnamed(m, h->vnode);
    refresh_quota(m, h->vnode);
    bool is_held = held_writes_error(h->vnode) != 0;

    if (h->error != 0 || (!is_held && surely_fits(m, h->vnode, offset, data.n, flags))) {
        admitted(m, r, h, offset, data, flags);
        return;
    }
    struct deferred_write *w = operation_on_handle(m, r, h, sizeof *w + data.n);

    if (w == NULL)
        return;
    w->op.needs = counts_for_quota;
    w->admitted = admitted;
    w->offset = offset;
    w->flags = flags;
    w->length = data.n;
    memcpy(w->data, data.p, data.n);
    if (is_held)
        held_writes_settle(&w->op, ask_for_usage);
    else if (has_own_quota(m, h->vnode)) /* a full subvolume should not keep flushing the writes to others */
        ask_for_usage(&w->op);
    else
        commits_await_all(&w->op, ask_for_usage);
}
