/* A refresh is background work for one open file: it fetches the inode if that is outdated, and waits for the invalidations.  The
 * feed has no sizes, and the kernel asks for none before a splice() or a page fault. */
#include "gateway/fs/mount/refresh.h"

#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

#define PAGE_GRACE_MS      500u /* after the cache has expired, so that one slow poll does not drop all pages */
#define REFRESHES_PER_TICK 1024u

struct refresh {
    struct operation op;
    uint64_t number;
    TAILQ_ENTRY(refresh) link;
};

void refresh_init(struct mount *m)
{
    TAILQ_INIT(&m->refreshes);
    TAILQ_INIT(&m->refresh_waiters);
}

/* ---- one file ---- */

static void release_refresh(struct operation *op)
{
    struct refresh *r = CONTAINER_OF(op, struct refresh, op);

    TAILQ_REMOVE(&op->mount->refreshes, r, link);
}

static void end_refresh(struct operation *op)
{
    struct mount *m = op->mount;

    operation_free(op);
    const struct refresh *oldest = TAILQ_FIRST(&m->refreshes);
    operations_resume(&m->refresh_waiters, oldest != NULL ? oldest->number - 1 : m->last_refresh);
}

static void drop_unconfirmed_pages(struct mount *m, struct open_file *f)
{
    if (f->unconfirmed_ms == 0)
        return;
    f->unconfirmed_ms = 0;
    vnode_outdate_content(m, f->vnode);
}

/* After an error the inode stays outdated, so the next read meets that error itself. */
static void on_fetched(struct operation *op, const struct outcome *)
{
    drop_unconfirmed_pages(op->mount, op->vnode->file);
    operation_await_invalidation(op, end_refresh);
}

static void fetch_inode(struct operation *op)
{
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = op->vnode->id);

    if (op->vnode->is_current || op->vnode->file->paged_handles == 0 || op->mount->is_stopping)
        operation_await_invalidation(op, end_refresh);
    else
        operation_call(op, FS_CALL(GET_INODE, get_inode, get), on_fetched);
}

/* Every lock waits for this, so it must not wait for a stalled collection.  A read of the file still does. */
static void run_refresh(struct operation *op)
{
    commits_await_size_unless_stalled(op, fetch_inode);
}

/* It begins in a later step of the loop, because its end may change the list of open files. */
static void add_refresh(struct mount *m, struct vnode *v)
{
    struct refresh *r = operation_new(m, NULL, sizeof *r);

    if (r == NULL)
        return;
    m->last_refresh++;
    r->number = m->last_refresh;
    r->op.release = release_refresh;
    TAILQ_INSERT_TAIL(&m->refreshes, r, link);
    operation_use_vnode(&r->op, v);
    operation_pause(&r->op, 0, run_refresh);
}

/* ---- all files ---- */

static void await_refreshes(struct operation *op, operation_step *resume)
{
    struct mount *m = op->mount;

    if (TAILQ_EMPTY(&m->refreshes))
        resume(op);
    else
        operation_wait(op, &m->refresh_waiters, m->last_refresh, resume);
}

static bool may_have_old_size(const struct open_file *f)
{
    return f->paged_handles > 0 && !f->vnode->is_current;
}

void refresh_await_all(struct operation *op, operation_step *resume)
{
    struct mount *m = op->mount;
    const struct open_file *f;

    vnodes_drop_changed_directories(m);
    vnode_refresh_kernel(m, op->vnode);
    LIST_FOREACH (f, &m->files, link)
        if (may_have_old_size(f) || commits_misjudge_size(f->vnode) || f->done_invalidation != f->wanted_invalidation)
            add_refresh(m, f->vnode);
    await_refreshes(op, resume);
}

/* The kernel writes a dirty page before it drops it. */
void refresh_await_mapped_writes(struct operation *op, operation_step *resume)
{
    struct mount *m = op->mount;
    const struct open_file *f;

    LIST_FOREACH (f, &m->files, link) {
        if (vnode_may_have_dirty_pages(f->vnode)) {
            vnode_outdate_content(m, f->vnode);
            add_refresh(m, f->vnode);
        }
    }
    await_refreshes(op, resume);
}

/* ---- outages ---- */

/* The first of the reads that end after that offset, or NULL. */
static const struct running_read *next_read(const struct open_file *f, uint64_t offset)
{
    const struct running_read *first = NULL;
    const struct running_read *r;

    LIST_FOREACH (r, &f->reads, link)
        if (r->end > offset && (first == NULL || r->offset < first->offset))
            first = r;
    return first;
}

/* A read keeps its pages locked until the outage ends, and an invalidation of the whole file would not get past them. */
static void expire_pages(struct mount *m, struct open_file *f)
{
    struct running_read *overtaken;

    LIST_FOREACH (overtaken, &f->reads, link)
        overtaken->overtaken_size = max_u64(overtaken->overtaken_size, f->vnode->size);
    for (uint64_t offset = 0; offset < FS_FILE_BYTES_MAX;) {
        const struct running_read *r = next_read(f, offset);
        uint64_t end = r != NULL ? r->offset : FS_FILE_BYTES_MAX;

        if (offset < end)
            m->options.drop_pages(m->options.arg, f->vnode->id, offset, end);
        offset = r != NULL ? r->end : FS_FILE_BYTES_MAX;
    }
}

void refresh_tick(struct mount *m)
{
    bool has_expired = mount_now_ms(m) >= m->fresh_until_ms + PAGE_GRACE_MS;
    uint32_t count = 0;
    struct open_file *f;

    if (m->is_snapshot)
        return;
    LIST_FOREACH (f, &m->files, link) {
        if (f->paged_handles > 0 && mount_now_ms(m) >= f->unconfirmed_ms + PAGE_GRACE_MS)
            drop_unconfirmed_pages(m, f);
        vnode_start_invalidation(m, f->vnode); /* in case the kernel has not repeated a read that was refused */
    }
    if (has_expired && !m->have_pages_expired) {
        LIST_FOREACH (f, &m->files, link)
            if (f->paged_handles > 0)
                expire_pages(m, f);
    }
    m->have_pages_expired = has_expired;
    if (has_expired || !TAILQ_EMPTY(&m->refreshes))
        return;
    LIST_FOREACH (f, &m->files, link) {
        if (count < REFRESHES_PER_TICK && may_have_old_size(f)) {
            add_refresh(m, f->vnode);
            count++;
        }
    }
}
