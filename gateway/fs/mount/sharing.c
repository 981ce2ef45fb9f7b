/* Lists the files that are open for writing, waits for their other writers, and answers when one of those waits for this mount. */
#include "gateway/fs/mount/sharing.h"

#include <stdlib.h>

#include "gateway/fs/base/lease_limits.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

/* ---- the files ---- */

void sharing_add_handle(struct mount *m, struct open_file *f)
{
    if (f->overwriting_handles == 0)
        LIST_INSERT_HEAD(&m->written_files, f, written_link);
    f->overwriting_handles++;
    mount_watch_leases(m, FS_WRITER_LEASE_MS);
}

void sharing_remove_handle(struct open_file *f)
{
    f->overwriting_handles--;
    if (f->overwriting_handles > 0)
        return;
    LIST_REMOVE(f, written_link);
    f->has_other_writers = false;
}

void sharing_list_files(const struct mount *m, Fs__Call *call)
{
    const struct open_file *f;

    if (LIST_EMPTY(&m->written_files))
        return;
    call->written_inodes = malloc(FS_WRITTEN_INODES_MAX * sizeof *call->written_inodes);
    LIST_FOREACH (f, &m->written_files, written_link) {
        if (call->written_inodes == NULL || call->n_written_inodes == FS_WRITTEN_INODES_MAX)
            break;
        call->written_inodes[call->n_written_inodes++] = f->vnode->id;
    }
}

/* ---- waiting for the others ---- */

/* A notice may have overtaken the result that says that the mount is alone.  After an error, the next commit meets it too. */
static void on_confirmed(struct operation *op, const struct outcome *outcome)
{
    struct open_file *f = op->vnode->file;

    if (outcome->error == 0 && !outcome->result->has_other_writers && op->sharing_notices == f->sharing_notices)
        f->has_other_writers = false;
    op->published(op);
}

static void await_version(struct operation *op, uint64_t version, bool holds_pages, operation_step *resume)
{
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = op->vnode->id));

    call->sharing = FS_MESSAGE(Sharing, sharing, .awaited_version = max_u64(version, FS_ANY_VERSION), .holds_pages = holds_pages);
    op->published = resume;
    op->sharing_notices = op->vnode->file->sharing_notices;
    operation_call(op, call, on_confirmed);
}

void sharing_await_writers(struct operation *op, operation_step *resume)
{
    op->vnode->file->has_other_writers = true;
    await_version(op, FS_ANY_VERSION, false, resume);
}

void sharing_publish(struct operation *op, bool holds_pages, operation_step *resume)
{
    if (op->vnode != NULL && op->vnode->file->has_other_writers)
        await_version(op, op->vnode->version, holds_pages, resume);
    else
        resume(op);
}

/* ---- answering ---- */

struct answer {
    struct operation op;
    uint64_t feed_id, number, inode; /* of the notice */
    uint64_t version;                /* that the kernel is about to see, or 0 if the file is closed */
};

static void send_answer(struct operation *op)
{
    const struct answer *a = CONTAINER_OF(op, struct answer, op);
    Fs__ReturnLease *returned = FS_MESSAGE(ReturnLease, return_lease, .feed_id = a->feed_id, .number = a->number,
                                           .written_inode = a->inode, .version = a->version);

    operation_call(op, FS_CALL(RETURN_LEASE, return_lease, returned), operation_end_with_error);
}

static void on_fetched(struct operation *op, const struct outcome *outcome)
{
    if (outcome->error != 0) {
        operation_free(op);
        return;
    }
    CONTAINER_OF(op, struct answer, op)->version = outcome->result->inodes[0]->version;
    operation_await_invalidation(op, send_answer);
}

static void fetch_inode(struct operation *op)
{
    operation_call(op, FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = op->vnode->id)), on_fetched);
}

void sharing_take_notice(struct mount *m, const Fs__LeaseNotice *notice)
{
    struct answer *a = operation_new(m, NULL, sizeof *a);
    struct vnode *v = vnode_find(m, notice->written_inode);
    bool is_open = v != NULL && v->file != NULL && v->file->overwriting_handles > 0;

    if (a == NULL)
        return;
    a->feed_id = notice->feed_id;
    a->number = notice->number;
    a->inode = notice->written_inode;
    if (!is_open) {
        m->closed_notices++;
        commits_await_inode(&a->op, a->inode, send_answer);
        return;
    }
    v->file->has_other_writers = true;
    v->file->sharing_notices++;
    operation_use_vnode(&a->op, v);
    commits_await(&a->op, fetch_inode);
}
