#include "gateway/fs/mount/privileges.h"

#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/permissions.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

struct deferred_write {
    struct operation op;
    quota_writer *retry;
    uint64_t offset;
    int flags;
    size_t length;
    char data[];
};

/* Returns the bits of the mode that a write by this caller clears.  `guess` is that of permissions_have_group(). */
static uint32_t cleared_bits(const struct mount *m, struct mount_request *r, const struct stat *st, bool guess)
{
    uint32_t bits = st->st_mode & (S_ISUID | S_ISGID);

    if (bits == 0 || permissions_have_capability(m, r, CAP_FSETID))
        return 0;
    if ((st->st_mode & S_IXGRP) == 0 && permissions_have_group(m, r, st->st_gid, guess))
        return bits & S_ISUID;
    return bits;
}

/* ---- changes of attributes ---- */

static bool is_open_for_writing(const struct vnode *v)
{
    const struct mount_handle *h;

    if (v->file == NULL)
        return false;
    LIST_FOREACH (h, &v->file->handles, link)
        if (h->is_writable)
            return true;
    return false;
}

static void clear_bits(const struct stat *st, uint32_t bits, struct mount_attributes *a)
{
    if (bits == 0)
        return;
    if ((a->mask & FS_SET_MODE) == 0) {
        a->mode = st->st_mode & ALLPERMS;
        a->cleared_bits = bits;
    }
    a->mask |= FS_SET_MODE;
    a->mode &= ~bits;
}

bool privileges_may_change(const struct mount_attributes *a)
{
    return a->sets_size || a->mask == 0 || (a->mask & (FS_SET_UID | FS_SET_GID)) != 0;
}

/* The kernel sets nothing before a write or an allocation that clears bits, but also for any user's chown(-1, -1), and checks
 * neither.  So only the owner's request clears them, and the write or the allocation does so for others. */
int privileges_adjust(const struct operation *op, struct vnode *v, struct mount_attributes *a)
{
    if (v == NULL || S_ISDIR(v->mode) || !privileges_may_change(a))
        return 0;
    const struct stat st = vnode_entry(op->mount, v).attributes;
    bool sets_nothing = !a->sets_size && a->mask == 0;
    bool may_precede_write = sets_nothing && is_open_for_writing(v);
    uint32_t bits = cleared_bits(op->mount, op->request, &st, false);

    if (!a->sets_size && !may_precede_write) /* no capability exempts a chown() */
        bits |= st.st_mode & ((st.st_mode & S_IXGRP) != 0 ? S_ISUID | S_ISGID : S_ISUID);
    if (bits == 0)
        return 0;
    if (!sets_nothing || op->request->uid == st.st_uid || permissions_have_capability(op->mount, op->request, CAP_FOWNER)) {
        clear_bits(&st, bits, a);
        return 0;
    }
    if (!may_precede_write)
        return permissions_check_owner(op, v);
    v->file->may_have_outside_writer = true;
    v->file->outside_writer = op->request->uid;
    return 0;
}

/* ---- changes of content ---- */

/* Before a change through its cache, the kernel announces a user who is outside the group. */
static bool may_be_in_group(const struct mount_request *r, const struct mount_handle *h)
{
    const struct open_file *f = h->vnode->file;

    return !h->bypasses_pages && !(f->may_have_outside_writer && f->outside_writer == r->uid);
}

struct mount_attributes privileges_removal(const struct mount *m, struct mount_request *r, const struct mount_handle *h)
{
    const struct stat st = vnode_entry(m, h->vnode).attributes;
    struct mount_attributes a = {0};

    clear_bits(&st, cleared_bits(m, r, &st, may_be_in_group(r, h)), &a);
    return a;
}

static void resume_write(struct operation *op)
{
    const struct deferred_write *w = CONTAINER_OF(op, struct deferred_write, op);

    if (op->request->is_abandoned) {
        operation_end(op, EINTR);
        return;
    }
    w->retry(op->mount, op->request, op->handle, w->offset, bytes_of(w->data, w->length), w->flags);
    operation_free(op);
}

/* The kernel may have the mode from before the open.  A write through the pages may hold one for which the invalidation waits.  The
 * response to its announcement has ended the caching already, unless the caller is a squashed root, whom the kernel exempts. */
static void resume_with_new_mode(struct operation *op)
{
    vnode_outdate(op->mount, op->vnode);
    if (op->handle->bypasses_pages)
        operation_await_invalidation(op, resume_write);
    else
        resume_write(op);
}

/* Each result has brought the vnode up to date, so this also finds the bits that another host has set meanwhile. */
static void remove_next(struct operation *op, const struct outcome *outcome)
{
    struct vnode *v = op->vnode;

    if (outcome->error != 0 && outcome->error != ENODATA) {
        operation_end(op, outcome->error);
        return;
    }
    const struct mount_attributes a = privileges_removal(op->mount, op->request, op->handle);

    if (a.mask != 0) {
        Fs__Attributes attributes = commits_encode_attributes(&a);
        Fs__Commit *commit = FS_MESSAGE(Commit, commit, .inode = v->id, .attributes = &attributes);

        operation_call(op, FS_CALL(COMMIT, commit, commit), remove_next);
    } else if (v->has_capability && outcome->error != ENODATA) {
        Fs__SetXattr *removal =
            FS_MESSAGE(SetXattr, set_xattr, .inode = v->id, .name = binary_of(bytes_str(FS_CAPABILITY_XATTR)), .removes = true);

        operation_call(op, FS_CALL(SET_XATTR, set_xattr, removal), remove_next);
    } else {
        resume_with_new_mode(op);
    }
}

bool privileges_defer_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                            int flags, quota_writer *retry)
{
    if (h->error != 0 || data.n == 0 || (!h->vnode->has_capability && privileges_removal(m, r, h).mask == 0))
        return false;
    struct deferred_write *w = operation_on_handle(m, r, h, sizeof *w + data.n);
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = h->vnode->id);

    if (w == NULL)
        return true;
    w->retry = retry;
    w->offset = offset;
    w->flags = flags;
    w->length = data.n;
    memcpy(w->data, data.p, data.n);
    operation_prepare(&w->op, FS_CALL(GET_INODE, get_inode, get), remove_next);
    commits_await(&w->op, operation_send);
    return true;
}
