/* Accepts writes into the buffer, and responds when there is room for more. */
#include <fcntl.h>
#include <inttypes.h>

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/mount/backlog.h"
#include "gateway/fs/mount/claims.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/destinations.h"
#include "gateway/fs/mount/held_writes.h"
#include "gateway/fs/mount/private_pages.h"
#include "gateway/fs/mount/privileges.h"
#include "gateway/fs/mount/quota.h"
#include "gateway/fs/mount/sharing.h"
#include "gateway/fs/mount/vnodes.h"
#include "gateway/fs/mount/writers.h"
#include "needle/check.h"
#include "net/sys/log.h"

#define PAGE_BYTES_MIN  4096u
#define MAPPED_PAUSE_MS 1u /* in which the other writes of a writeback arrive, which then share a commit */

struct file_write {
    struct operation op;
    uint64_t failures; /* of the file's commits, before this write */
    bool is_mapped;
    operation_step *finish;
};

static void end_write(struct operation *op)
{
    const struct file_write *w = CONTAINER_OF(op, struct file_write, op);
    const struct open_file *f = op->vnode->file;

    if (op->handle->error == 0 && f->failures != w->failures)
        operation_end(op, f->last_failure);
    else
        operation_end(op, op->handle->error);
}

/* The holder decides at the commit.  This only spares the application from learning it late. */
static int check_space(const struct mount *m, const struct destination *d)
{
    if (mount_now_ms(m) - d->learned_ms > CACHE_LEASE_MS) /* an idle mount has not heard that there is room again */
        return 0;
    return d->is_full ? ENOSPC : 0;
}

static int add_mtime(struct mount *m, const struct mount_handle *h)
{
    struct mount_attributes a = {.mask = FS_SET_MTIME, .mtime = operation_clock()};

    return commits_add_attributes(m, h->vnode, &a, a.mtime);
}

static int buffer_write(struct mount *m, struct mount_handle *h, uint64_t offset, struct bytes data, bool appends)
{
    struct stat st = vnode_entry(m, h->vnode).attributes;
    uint64_t size = (uint64_t)st.st_size;
    uint64_t start = appends ? size : offset;

    if (!h->is_writable)
        return EBADF;
    if (m->refuses_writes)
        return ENOTCONN;
    if (h->error != 0)
        return h->error;
    if (held_writes_error(h->vnode) != 0)
        return held_writes_error(h->vnode);
    if (data.n == 0)
        return 0;
    if (data.n > MOUNT_IO_BYTES_MAX)
        return EINVAL;
    if (start > FS_FILE_BYTES_MAX - data.n)
        return EFBIG;
    int error = check_space(m, destination_of(m, h->vnode));

    if (error != 0)
        return error;
    h->vnode->greatest_size = max_u64(h->vnode->greatest_size, max_u64(start, offset) + data.n);
    if (add_mtime(m, h) != 0)
        return ENOMEM;
    if (commits_add_data(m, h->vnode, start, data, appends && !INJECTED(FS_BUG_APPENDS_AT_OWN_SIZE)) != 0)
        return ENOMEM;
    return h->error;
}

/* The write has bypassed the pages, or the kernel has put it at the end of the file as it knows it. */
static void outdate_pages(struct mount *m, struct vnode *v)
{
    if (v->file->cached_io_handles > 0)
        vnode_outdate(m, v);
    else
        v->is_stale_in_kernel = true; /* the kernel takes care of the mappings of a handle that bypasses the pages */
}

/* If O_APPEND was set after the open, the kernel may split a write at the end of a page.  One batch should get all parts. */
static bool may_be_first_part(const struct mount_handle *h, uint64_t offset, size_t bytes)
{
    return !h->bypasses_pages && offset % PAGE_BYTES_MIN != 0 && (offset + bytes) % PAGE_BYTES_MIN == 0;
}

/* No close() may follow the last writes of a mapping whose descriptor is closed, but munmap() and exit() wait for them.  The kernel
 * sends them through any handle.  During an invalidation it sends one page at a time, which must not cost a commit each. */
static bool may_end_mapping(const struct open_file *f)
{
    const struct mount_handle *h;

    if (f->running_invalidation != 0)
        return false;
    LIST_FOREACH (h, &f->handles, link)
        if (h->may_be_mapped && h->was_closed)
            return true;
    return false;
}

static void await_buffer(struct operation *op, operation_step *resume)
{
    struct destination *d = destination_of(op->mount, op->vnode);

    if (destination_is_throttled(op->mount, d))
        operation_wait(op, &d->throttled, 0, resume);
    else
        resume(op);
}

static void await_room(struct operation *op)
{
    await_buffer(op, end_write);
}

/* No signal ends the kernel's wait for such a write. */
static void await_commit(struct operation *op)
{
    commits_await_unless_stalled(op, await_room);
}

/* Only for a write that bypasses the pages.  Any other may hold a page for which the invalidation waits. */
static void await_pages(struct operation *op)
{
    if (op->vnode->file->cached_io_handles > 0)
        operation_await_invalidation(op, end_write);
    else
        end_write(op);
}

/* The kernel writes the pages of a mapping during an invalidation, for which the other writers may be waiting. */
static void publish(struct operation *op)
{
    const struct file_write *w = CONTAINER_OF(op, struct file_write, op);

    if (w->is_mapped)
        w->finish(op);
    else
        sharing_publish(op, !op->handle->bypasses_pages, w->finish);
}

static void await_backlog(struct operation *op)
{
    backlog_await(op, publish);
}

/* See quota_admit(). */
static bool is_of_mapping(int flags)
{
    return (flags & ~O_DSYNC) == 0;
}

static void write_admitted(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                           int flags)
{
    bool is_mapped = is_of_mapping(flags);
    bool bypasses_pages = h->bypasses_pages && !is_mapped;

    if (!is_mapped && privileges_defer_write(m, r, h, offset, data, flags, mount_write))
        return;
    struct file_write *w = operation_on_handle(m, r, h, sizeof *w);

    if (w == NULL)
        return;
    struct operation *op = &w->op;

    w->failures = h->vnode->file->failures;
    h->vnode->has_known_pages |= !h->bypasses_pages;
    bool appends = (flags & O_APPEND) != 0;
    bool may_continue = appends && may_be_first_part(h, offset, data.n);
    bool may_hold_more = m->held_bytes < m->options.buffer_bytes;
    bool is_shared = h->vnode->file->has_other_writers && !is_mapped;
    /* The kernel follows a write to its pages with an fsync(). */
    bool awaits_commit = ((flags & O_DSYNC) != 0 || !may_hold_more || is_shared) && !may_continue;

    w->is_mapped = is_mapped;
    w->finish = bypasses_pages ? await_pages : end_write;
    if (may_continue)
        commits_make_room(m, h->vnode);
    int error = buffer_write(m, h, offset, data, appends);

    writers_note(m, h->vnode->file, r->thread);
    if (error == 0)
        m->written_bytes += data.n;
    if (error == 0 && !is_mapped && !appends)
        private_pages_note_write(h->vnode->file, offset, data);
    if (error == 0 && !awaits_commit)
        h->vnode->file->last_accepted_batch = h->vnode->file->last_batch;
    if (error == 0 && (appends || bypasses_pages))
        outdate_pages(m, h->vnode);
    if (error == 0 && !may_continue)
        commits_seal_for_limit(m, h->vnode);
    if (error != 0)
        operation_end(op, error);
    else if (awaits_commit)
        commits_await(op, await_backlog);
    else if (may_continue) /* a wait for the buffer could outlast its batch */
        w->finish(op);
    else if (is_mapped && may_end_mapping(h->vnode->file))
        operation_pause(op, MAPPED_PAUSE_MS, await_commit);
    else
        await_buffer(op, w->finish);
}

void mount_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data, int flags)
{
    if (is_of_mapping(flags) && private_pages_write(h->vnode->file, offset, data))
        r->done(r, 0);
    else if (!claims_defer_write(m, r, h, offset, data, flags, mount_write))
        quota_admit(m, r, h, offset, data, flags, write_admitted);
}

struct file_sync {
    struct operation op;
    uint64_t dropped; /* of the backlog's changes, before this fsync() */
};

/* Each fsync() that has waited for a backlog learns that it was dropped, and not only the first. */
static int take_late_error(const struct file_sync *s)
{
    struct mount *m = s->op.mount;
    int error = backlog_take_error(m);

    return m->backlog.dropped != s->dropped ? m->backlog.last_error : error;
}

static void end_sync(struct operation *op)
{
    static struct log_gate gate;
    uint64_t suppressed;

    if (lost_writes_affect(&op->mount->lost, op->vnode->id) && log_every(&gate, GRANT_TROUBLE_LOG_MS, &suppressed))
        log_error("fsync() fails for the inode %" PRIu64 ", because writes were lost: write the file again, or restart "
                  "the mount and the NFS server",
                  fs_inode_number(op->vnode->id));
    if (op->request->is_abandoned) { /* the error is left to the next one */
        operation_end(op, EINTR);
        return;
    }
    int file_error = commits_take_error(op->mount, op->handle);
    int late_error = take_late_error(CONTAINER_OF(op, struct file_sync, op));

    operation_end(op, file_error != 0 ? file_error : late_error);
}

static void sync_backlog(struct operation *op)
{
    if (INJECTED(FS_BUG_FSYNC_SKIPS_BACKLOG))
        end_sync(op);
    else
        backlog_await(op, end_sync);
}

void mount_sync(struct mount *m, struct mount_request *r, struct mount_handle *h)
{
    if (S_ISDIR(h->vnode->mode) && !m->options.writes_back) { /* a change of a name is durable when it returns */
        r->done(r, 0);
        return;
    }
    struct file_sync *s = operation_on_handle(m, r, h, sizeof *s);

    if (s == NULL)
        return;
    s->dropped = m->backlog.dropped;
    held_writes_settle(&s->op, sync_backlog);
}

bool mount_has_lost_writes(const struct mount *m)
{
    return m->lost.count > 0 || m->lost.has_overflowed;
}

uint64_t mount_dirty_bytes(const struct mount *m)
{
    const struct open_file *f;
    uint64_t bytes = m->backlog.bytes;

    LIST_FOREACH (f, &m->files, link)
        bytes += f->dirty_bytes;
    return bytes;
}
