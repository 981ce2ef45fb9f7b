/* FUSE reports no mappings, and only an invalidation has the kernel write their pages.  That also drops the file's cached pages, so
 * the barrier first finds out which files the process has mapped. */
#include "gateway/fs/mount/barrier.h"

#include <stdlib.h>

#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/vnodes.h"
#include "gateway/fs/mount/writers.h"
#include "needle/check.h"
#include "net/sys/work.h"

#define SEARCH_THREADS 4u

struct mapping_search {
    struct work work;
    struct barrier *barrier; /* NULL once that is freed */
    const struct mount_callers *callers;
    uint32_t thread;
    bool is_running, has_succeeded;
    struct mount_mappings found;
};

static bool counts_as_mapped(const struct mapping_search *s, uint64_t id)
{
    if (s == NULL || !s->has_succeeded)
        return true;
    for (size_t i = 0; i < s->found.count; i++)
        if (s->found.inode_numbers[i] == fs_inode_number(id))
            return true;
    return false;
}

/* The file with the lowest id above `after` whose pages must be written, or NULL. */
static struct vnode *next_mapped(const struct barrier *b, uint64_t after)
{
    const struct open_file *f;
    struct vnode *next = NULL;

    LIST_FOREACH (f, &b->op.mount->files, link) {
        uint64_t id = f->vnode->id;

        if (f->is_for_one_mount) /* no other host could miss its pages */
            continue;
        if (id > after && (next == NULL || id < next->id) && vnode_may_have_dirty_pages(f->vnode) &&
            counts_as_mapped(b->search, id))
            next = f->vnode;
    }
    return next;
}

static void switch_vnode(struct operation *op, struct vnode *v)
{
    v->references++;
    vnode_unref(op->mount, op->vnode);
    op->vnode = v;
}

static void await_commits(struct operation *op)
{
    commits_await_all(op, CONTAINER_OF(op, struct barrier, op)->resume);
}

static void on_pages_written(struct operation *op);

static void write_pages(struct barrier *b, uint64_t after)
{
    struct vnode *v = next_mapped(b, after);

    if (v != NULL) {
        switch_vnode(&b->op, v);
        vnode_outdate_content(b->op.mount, v);
        operation_await_invalidation(&b->op, on_pages_written);
        return;
    }
    barrier_release(b);
    switch_vnode(&b->op, b->op.handle->vnode);
    operation_await_abandoned(&b->op, await_commits);
}

static void on_pages_written(struct operation *op)
{
    write_pages(CONTAINER_OF(op, struct barrier, op), op->vnode->id);
}

/* ---- the search for mappings ---- */

static void free_search(struct mapping_search *s)
{
    free(s->found.inode_numbers);
    free(s);
}

static void run_search(struct work *w)
{
    struct mapping_search *s = CONTAINER_OF(w, struct mapping_search, work);

    s->has_succeeded = s->callers->list_mappings(s->thread, &s->found);
}

static void on_searched(struct work *w)
{
    struct mapping_search *s = CONTAINER_OF(w, struct mapping_search, work);

    s->is_running = false;
    if (s->barrier != NULL)
        write_pages(s->barrier, 0);
    else
        free_search(s);
}

/* Without a search, every file counts as mapped. */
static bool start_search(struct barrier *b, uint32_t thread)
{
    struct mount *m = b->op.mount;

    if (m->searchers == NULL && work_pool_new("dfs-mappings", SEARCH_THREADS, &m->searchers) != 0)
        return false;
    b->search = malloc(sizeof *b->search);
    if (b->search == NULL)
        return false;
    *b->search = (struct mapping_search){
        .work = {.loop = m->loop, .privileged = true, .run = run_search, .done = on_searched},
        .barrier = b,
        .callers = m->options.callers,
        .thread = thread,
        .is_running = true,
    };
    work_submit(m->searchers, &b->search->work);
    return true;
}

/* A lock always covers its own subvolume.  The thread that releases it may have inherited it in another session. */
static bool may_be_protected(const struct operation *op, const struct open_file *f)
{
    const struct barrier *b = (const struct barrier *)op;
    const struct mount *m = op->mount;

    if (f->vnode->subvolume == op->handle->vnode->subvolume || writers_may_include(m, f, b->owner_session))
        return true;
    uint32_t session = m->options.callers->session_of(b->thread);

    if (session == 0) /* it has ended, as a killed daemon has by now */
        session = op->handle->closing_session;
    return session != b->owner_session && writers_may_include(m, f, session);
}

void barrier_await(struct barrier *b, uint32_t thread, uint32_t owner_session, operation_step *resume)
{
    CHECK(b->search == NULL && b->op.handle != NULL);
    b->resume = resume;
    b->thread = thread;
    b->owner_session = owner_session;
    b->op.needs = may_be_protected;
    if (b->op.mount->options.callers == NULL || next_mapped(b, 0) == NULL)
        operation_await_abandoned(&b->op, await_commits);
    else if (!start_search(b, thread))
        write_pages(b, 0);
}

void barrier_release(struct barrier *b)
{
    if (b->search == NULL)
        return;
    b->search->barrier = NULL;
    if (!b->search->is_running)
        free_search(b->search);
    b->search = NULL;
}
