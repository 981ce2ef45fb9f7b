#include "gateway/fs/mount/privileges.h"

#include <fcntl.h>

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

/* Before a write or fallocate(), the kernel clears the set-user-ID bit, or without that bit sets nothing.  Any user can also set
 * nothing, with chown(-1, -1). */
static bool removes_privileges(const struct mount_request *r, const struct vnode *v, const struct stat *st,
                               const struct mount_attributes *a)
{
    if (a->sets_size || (a->mask & (FS_SET_UID | FS_SET_GID)) != 0)
        return true;
    if (a->mask == FS_SET_MODE)
        return (st->st_mode & S_ISUID) != 0 && a->mode == (st->st_mode & ALLPERMS & ~(uint32_t)S_ISUID);
    return a->mask == 0 && (r->uid == st->st_uid || is_open_for_writing(v));
}

void privileges_adjust(const struct mount *m, struct mount_request *r, const struct vnode *v, struct mount_attributes *a)
{
    if (v == NULL || S_ISDIR(v->mode))
        return;
    const struct stat st = vnode_entry(m, v).attributes;

    if ((st.st_mode & (S_ISGID | S_IXGRP)) != S_ISGID || !removes_privileges(r, v, &st, a))
        return;
    if ((cleared_bits(m, r, &st, false) & S_ISGID) == 0)
        return;
    if ((a->mask & FS_SET_MODE) == 0)
        a->mode = st.st_mode & ALLPERMS;
    a->mask |= FS_SET_MODE;
    a->mode &= ~(uint32_t)S_ISGID;
}

/* ---- writes ---- */

/* Before a write through its cache, the kernel has already asked to clear the bit if the user is outside the group. */
static bool has_kernel_checked_group(const struct mount_handle *h, int flags)
{
    return !h->bypasses_pages && (flags & O_DIRECT) == 0;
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

/* Each result has brought the vnode up to date, so a mode that another host has set meanwhile is not overwritten. */
static void remove_next(struct operation *op, const struct outcome *outcome)
{
    const struct deferred_write *w = CONTAINER_OF(op, struct deferred_write, op);
    struct vnode *v = op->vnode;

    if (outcome->error != 0 && outcome->error != ENODATA) {
        operation_end(op, outcome->error);
        return;
    }
    const struct stat st = vnode_entry(op->mount, v).attributes;
    uint32_t bits = cleared_bits(op->mount, op->request, &st, has_kernel_checked_group(op->handle, w->flags));

    if (bits != 0) {
        const struct mount_attributes a = {.mask = FS_SET_MODE, .mode = st.st_mode & ALLPERMS & ~bits};
        Fs__Attributes attributes = commits_encode_attributes(&a);
        Fs__Commit *commit = FS_MESSAGE(Commit, commit, .inode = v->id, .attributes = &attributes);

        operation_call(op, FS_CALL(COMMIT, commit, commit), remove_next);
    } else if (v->has_capability && outcome->error != ENODATA) {
        Fs__SetXattr *removal =
            FS_MESSAGE(SetXattr, set_xattr, .inode = v->id, .name = binary_of(bytes_str(FS_CAPABILITY_XATTR)), .removes = true);

        operation_call(op, FS_CALL(SET_XATTR, set_xattr, removal), remove_next);
    } else {
        vnode_outdate(op->mount, v); /* the kernel has the old mode */
        operation_await_invalidation(op, resume_write);
    }
}

bool privileges_defer_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                            int flags, quota_writer *retry)
{
    const struct stat st = vnode_entry(m, h->vnode).attributes;

    if (h->error != 0 || data.n == 0 ||
        (!h->vnode->has_capability && cleared_bits(m, r, &st, has_kernel_checked_group(h, flags)) == 0))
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
