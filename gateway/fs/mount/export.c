/* Resolves the file handles of an NFS server, and gives it the attributes of files. */
#include "gateway/fs/mount/export.h"

#include <stdlib.h>

#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/listing.h"
#include "gateway/fs/mount/offset_cache.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

#define STREAM_BYTES (8u << 20) /* that a handle has read in sequence */
#define STREAM_MS    50u        /* between two calls for the attributes of its file */

int mount_export(struct mount *m, uint64_t root)
{
    const struct vnode *v = vnode_find(m, root);

    CHECK(v != NULL && m->export == NULL);
    struct mount_export *e = calloc(1, sizeof *e);

    if (e == NULL)
        return DFS_ENOMEM;
    e->offsets = offset_cache_new();
    if (e->offsets == NULL) {
        free(e);
        return DFS_ENOMEM;
    }
    e->root = root;
    e->subvolume = v->subvolume;
    TAILQ_INIT(&e->scan_waiters);
    m->export = e;
    return 0;
}

void export_free(struct mount_export *e)
{
    if (e != NULL)
        offset_cache_free(e->offsets);
    free(e);
}

enum nfs_server export_server_of(const struct mount *m, struct mount_request *r)
{
    if (m->export == NULL || m->options.callers == NULL)
        return NFS_SERVER_NONE;
    if (!r->knows_nfs_server)
        r->nfs_server = m->options.callers->nfs_server_of(r->thread);
    r->knows_nfs_server = true;
    return r->nfs_server;
}

static void get_inode(struct operation *op, uint64_t id, operation_result *on_result)
{
    operation_call(op, FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = id)), on_result);
}

/* ---- file handles ---- */

/* The kernel follows the parents of a directory, and those of one outside the mount lead to the root of the file system. */
static int check_exported(const struct mount_export *e, const struct outcome *outcome)
{
    const struct vnode *v = outcome->vnode;

    if (outcome->error != 0)
        return outcome->error;
    if (v->links == 0 || (v->id == FS_ROOT_ID && v->id != e->root))
        return ESTALE;
    return e->subvolume == 0 || v->subvolume == e->subvolume ? 0 : ESTALE;
}

static void end_if_exported(struct operation *op, const struct outcome *outcome)
{
    int error = check_exported(op->mount->export, outcome);

    if (error != 0)
        operation_end(op, error);
    else
        operation_end_with_attributes(op, outcome);
}

static void get_parent(struct operation *op, const struct outcome *outcome)
{
    int error = check_exported(op->mount->export, outcome);

    if (error != 0)
        operation_end(op, error);
    else
        get_inode(op, outcome->vnode->parent, end_if_exported);
}

void export_lookup(struct mount *m, struct mount_request *r, uint64_t id, bool wants_parent)
{
    struct operation *op = operation_new(m, r, sizeof *op);

    if (op != NULL)
        get_inode(op, id, wants_parent && id != m->export->root ? get_parent : end_if_exported);
}

/* ---- attributes ---- */

static void end_with_success(struct operation *op)
{
    operation_end(op, 0);
}

/* The server keeps files open between requests.  A client that got old pages after new attributes would keep them permanently. */
static void end_after_invalidation(struct operation *op, struct vnode *v)
{
    op->request->entry = vnode_entry(op->mount, v);
    if (v->file == NULL || v->file->paged_handles == 0) {
        operation_end(op, 0);
        return;
    }
    operation_use_vnode(op, v);
    operation_await_invalidation(op, end_with_success);
}

static void on_attributes(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error != 0)
        operation_end(op, outcome->error);
    else
        end_after_invalidation(op, outcome->vnode);
}

static bool is_streaming(const struct mount *m, const struct vnode *v)
{
    const struct mount_handle *h;

    if (v->file == NULL)
        return false;
    LIST_FOREACH (h, &v->file->handles, link) {
        const struct read_ahead *a = &h->read_ahead;

        if (a->window.sequential_bytes >= STREAM_BYTES && a->window.next_offset < v->size &&
            mount_now_ms(m) - a->used_ms < STREAM_MS)
            return true;
    }
    return false;
}

/* The server also asks before and after each read and write, and for each entry of a listing. */
static bool may_use_cache(struct mount *m, const struct mount_request *r, const struct vnode *v)
{
    if (!vnode_is_fresh(m, v))
        return false;
    if (listing_take_entry(m, r->thread, v->id) || m->is_snapshot || vnode_is_dirty(v))
        return true;
    return is_streaming(m, v) && mount_now_ms(m) - v->learned_ms < STREAM_MS;
}

void export_get_attributes(struct mount *m, struct mount_request *r, struct vnode *v)
{
    struct operation *op = operation_new(m, r, sizeof *op);

    if (op == NULL)
        return;
    if (may_use_cache(m, r, v))
        end_after_invalidation(op, v);
    else
        get_inode(op, v->id, on_attributes);
}
