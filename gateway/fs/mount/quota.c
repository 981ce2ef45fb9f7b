/* The mount knows only an upper bound of what its buffer adds to the usage, and the usage may be outdated.  So a write that may not
 * fit is judged again when the buffer is committed and the usage is fresh. */
#include "gateway/fs/mount/quota.h"

#include <fcntl.h>

#include "gateway/fs/mount/commits.h"
#include "needle/check.h"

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

static uint64_t quota_left(const struct mount *m)
{
    if (m->usage.quota_bytes == 0)
        return UINT64_MAX;
    return m->usage.quota_bytes - min_u64(m->usage.quota_bytes, m->usage.bytes);
}

/* The most that the buffer and a further write to `v` add to the usage. */
static uint64_t most_growth(const struct mount *m, const struct vnode *v, size_t length, uint64_t growth)
{
    uint64_t total = growth + most_filling(v, v->file->dirty_bytes + length - growth);
    const struct open_file *f;

    LIST_FOREACH (f, &m->files, link)
        if (f != v->file)
            total += most_filling(f->vnode, f->dirty_bytes);
    return total;
}

static bool surely_fits(const struct mount *m, const struct vnode *v, uint64_t offset, size_t length, int flags)
{
    uint64_t left = quota_left(m);

    return m->buffered_bytes + length <= left || most_growth(m, v, length, least_growth(v, offset, length, flags)) <= left;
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
    } else if (least_growth(op->vnode, w->offset, w->length, w->flags) > quota_left(m)) {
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
    operation_call(op, FS_CALL(POLL, poll, FS_MESSAGE(Poll, poll, .n_open_inodes = 0)), on_usage);
}

void quota_admit(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data, int flags,
                 quota_writer *admitted)
{
    if (h->error != 0 || surely_fits(m, h->vnode, offset, data.n, flags)) {
        admitted(m, r, h, offset, data, flags);
        return;
    }
    struct deferred_write *w = operation_on_handle(m, r, h, sizeof *w + data.n);

    if (w == NULL)
        return;
    w->admitted = admitted;
    w->offset = offset;
    w->flags = flags;
    w->length = data.n;
    memcpy(w->data, data.p, data.n);
    commits_await_all(&w->op, ask_for_usage);
}
