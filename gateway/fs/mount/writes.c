/* Accepts writes into the buffer, and responds when there is room for more. */
#include <fcntl.h>

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/privileges.h"
#include "gateway/fs/mount/quota.h"
#include "gateway/fs/mount/vnodes.h"

static void end_with_handle_error(struct operation *op)
{
    operation_end(op, op->handle->error);
}

/* The holder decides at the commit.  This only spares the application from learning it late. */
static int check_space(const struct mount *m)
{
    if (mount_now_ms(m) - m->usage_ms > CACHE_LEASE_MS) /* an idle mount has not heard that there is room again */
        return 0;
    return m->usage.is_full ? ENOSPC : 0;
}

static int add_mtime(struct mount *m, const struct mount_handle *h)
{
    struct mount_attributes a = {.mask = FS_SET_MTIME, .mtime = operation_clock()};

    return commits_add_attributes(m, h->vnode, &a, a.mtime);
}

static int buffer_write(struct mount *m, struct mount_handle *h, uint64_t offset, struct bytes data, bool appends)
{
    struct stat st = vnode_entry(m, h->vnode).attributes;
    uint64_t size = (uint64_t)st.st_size, start = appends ? size : offset;

    if (!h->is_writable)
        return EBADF;
    if (h->error != 0 || data.n == 0 || data.n > MOUNT_IO_BYTES_MAX)
        return h->error != 0 ? h->error : data.n != 0 ? EINVAL : 0;
    if (start > FS_FILE_BYTES_MAX - data.n)
        return EFBIG;
    int error = check_space(m);

    if (error != 0)
        return error;
    if (add_mtime(m, h) != 0 || commits_add_data(m, h->vnode, start, data, appends && !INJECTED(FS_BUG_APPENDS_AT_OWN_SIZE)) != 0)
        return ENOMEM;
    if (h->appends) /* the write has bypassed the pages that other handles use */
        vnode_outdate(m, h->vnode);
    return h->error;
}

static void await_pages(struct operation *op)
{
    if (op->handle->appends && op->vnode->file->paged_handles > 0)
        operation_await_invalidation(op, end_with_handle_error);
    else
        end_with_handle_error(op);
}

static void write_admitted(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                           int flags)
{
    if (h->appends && flags != 0 && privileges_defer_write(m, r, h, offset, data, flags))
        return;
    struct operation *op = operation_on_handle(m, r, h, sizeof *op);

    if (op == NULL)
        return;
    h->vnode->has_known_pages |= !h->appends;
    int error = buffer_write(m, h, offset, data, h->appends && (flags & O_APPEND) != 0);

    if (error != 0)
        operation_end(op, error);
    else if ((flags & O_DSYNC) != 0)
        commits_await(op, await_pages);
    else if (m->buffered_bytes > m->options.buffer_bytes)
        operation_wait(op, &m->throttled, 0, await_pages);
    else
        await_pages(op);
}

void mount_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data, int flags)
{
    quota_admit(m, r, h, offset, data, flags, write_admitted);
}

static void end_sync(struct operation *op)
{
    if (op->request->is_abandoned) /* the error is left to the next one */
        operation_end(op, EINTR);
    else
        operation_end(op, commits_take_error(op->handle));
}

void mount_sync(struct mount *m, struct mount_request *r, struct mount_handle *h)
{
    struct operation *op = operation_on_handle(m, r, h, sizeof *op);

    if (op != NULL)
        commits_await(op, end_sync);
}

uint64_t mount_dirty_bytes(const struct mount *m)
{
    const struct open_file *f;
    uint64_t bytes = 0;

    LIST_FOREACH (f, &m->files, link)
        bytes += f->dirty_bytes;
    return bytes;
}
