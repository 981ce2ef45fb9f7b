/* Keeps the owners in a list for each file, and the lost ones also in a list of the mount. */
#include "gateway/fs/mount/lock_owners.h"

#include <fcntl.h>
#include <stdlib.h>

#include "gateway/fs/mount/claims.h"
#include "gateway/fs/mount/operation.h"
#include "gateway/fs/mount/private_pages.h"
#include "needle/check.h"

struct lock_owner *lock_owner_find(const struct vnode *v, const struct mount_lock *lock)
{
    struct lock_owner *o;

    LIST_FOREACH (o, &v->file->lock_owners, link)
        if (o->bound.owner == lock->owner && o->bound.is_flock == lock->is_flock)
            break;
    return o;
}

/* An NFS server would not open the files again. */
static void lift_shared_fences(struct mount *m)
{
    const struct open_file *f;
    struct mount_handle *h;

    LIST_FOREACH (f, &m->files, link) {
        LIST_FOREACH (h, &f->handles, link) {
            if (h->is_shared) {
                h->is_fenced = false;
                h->error = 0;
            }
        }
    }
}

void lock_owner_remove(struct mount *m, struct lock_owner *o)
{
    if (o == NULL)
        return;
    struct open_file *f = o->handle->vnode->file;

    LIST_REMOVE(o, link);
    if (LIST_EMPTY(&f->lock_owners)) {
        claims_forget(f);
        private_pages_end(f);
    }
    if (o->is_lost)
        LIST_REMOVE(o, lost_link);
    if (o->is_lost && LIST_EMPTY(&m->lost_owners))
        lift_shared_fences(m);
    handle_unref(m, o->handle);
    free(o);
}

void lock_owner_add(struct mount *m, struct lock_owner *o, struct mount_handle *h, const struct mount_lock *lock, uint32_t thread)
{
    struct lock_owner *earlier = lock_owner_find(h->vnode, lock);

    *o = (struct lock_owner){.bound = *lock, .handle = h, .client = m->client, .thread = thread};
    if (m->options.callers != NULL)
        o->session = m->options.callers->session_of(thread);
    if (earlier != NULL) {
        CHECK(!earlier->is_lost);
        o->bound.first = min_u64(lock->first, earlier->bound.first);
        o->bound.last = max_u64(lock->last, earlier->bound.last);
        if (earlier->bound.type == F_WRLCK)
            o->bound.type = F_WRLCK;
    }
    h->references++;
    LIST_INSERT_HEAD(&h->vnode->file->lock_owners, o, link);
    lock_owner_remove(m, earlier);
}

/* ---- lost locks ---- */

bool lock_owners_hold_any(const struct mount *m)
{
    const struct open_file *f;
    const struct lock_owner *o;

    LIST_FOREACH (f, &m->files, link)
        LIST_FOREACH (o, &f->lock_owners, link)
            if (!o->is_lost && !o->is_leaving)
                return true;
    return false;
}

void lock_owners_lose(struct mount *m, struct vnode *v)
{
    struct lock_owner *o;

    private_pages_end(v->file);
    LIST_FOREACH (o, &v->file->lock_owners, link) {
        if (o->is_lost)
            continue;
        o->is_lost = true;
        o->handle->is_fenced = true;
        o->handle->error = EIO;
        LIST_INSERT_HEAD(&m->lost_owners, o, lost_link);
    }
}

/* If the thread that took the lock has ended or left its session, as when a daemon detaches, any process may have the lock now. */
static bool may_rely_on(const struct mount_callers *callers, const struct lock_owner *o, uint32_t thread)
{
    if (o->session == 0 || callers->session_of(o->thread) != o->session)
        return true;
    return callers->may_descend_from(thread, o->session);
}

bool lock_owners_fence(const struct mount *m, uint32_t thread)
{
    const struct lock_owner *o;

    LIST_FOREACH (o, &m->lost_owners, lost_link)
        if (may_rely_on(m->options.callers, o, thread))
            return true;
    return false;
}
