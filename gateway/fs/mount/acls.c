/* Reads and sets ACLs.  Programs and the kernel do both for files that have none, which must cost no further call. */
#include "gateway/fs/base/acl.h"
#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/permissions.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

static bool has_acl(const struct vnode *v, enum fs_acl_type type)
{
    return type == FS_ACL_ACCESS ? v->has_access_acl : v->has_default_acl;
}

/* The kernel asks for the ACL that belongs to the attributes that it has just got, even if those had no timeout.  The feed lists a
 * directory for each new entry, which says nothing about its ACL. */
static bool was_just_learned(const struct mount *m, const struct vnode *v)
{
    return (v->is_current || S_ISDIR(v->mode)) && mount_now_ms(m) - v->learned_ms < CACHE_LEASE_MS;
}

void mount_get_acl(struct mount *m, struct mount_request *r, uint64_t id, const char *name)
{
    enum fs_acl_type type = fs_acl_type_of(bytes_str(name));
    const struct vnode *v = vnode_find(m, id);
    bool is_known = v != NULL && (vnode_is_fresh(m, v) || was_just_learned(m, v));

    if (is_known && !has_acl(v, type)) {
        r->done(r, ENODATA);
    } else if (is_known && type == FS_ACL_ACCESS && vnode_acl(m, v).n != 0) {
        r->data = vnode_acl(m, v);
        r->done(r, 0);
    } else {
        mount_get_xattr(m, r, id, name);
    }
}

struct acl_change {
    struct operation op;
    uint64_t id;
    enum fs_acl_type type;
    bool clears_set_gid;
    size_t bytes; /* 0: it is removed */
    char value[];
};

static void on_changed(struct operation *op, const struct outcome *outcome)
{
    operation_end(op, outcome->error);
}

static void send_change(struct acl_change *c)
{
    const char *name = c->type == FS_ACL_ACCESS ? FS_ACCESS_ACL_XATTR : FS_DEFAULT_ACL_XATTR;
    Fs__SetXattr *set =
        FS_MESSAGE(SetXattr, set_xattr, .inode = c->id, .name = binary_of(bytes_str(name)),
                   .value = binary_of(bytes_of(c->value, c->bytes)), .removes = c->bytes == 0, .clears_set_gid = c->clears_set_gid);

    operation_prepare(&c->op, FS_CALL(SET_XATTR, set_xattr, set), on_changed);
    commits_await_inode(&c->op, c->id, operation_send);
}

/* `cp -p` sets every mode in this way.  As a chmod(), it can join the file's commit. */
static void change_only_mode(struct acl_change *c, uint32_t old_mode)
{
    struct mount_attributes a = {.mask = FS_SET_MODE, .mode = old_mode & (S_ISUID | S_ISGID | S_ISVTX)};

    a.mode |= fs_acl_mode(bytes_of(c->value, c->bytes));
    if (c->clears_set_gid)
        a.mode &= ~(uint32_t)S_ISGID;
    mount_set_attributes(c->op.mount, c->op.request, c->id, &a);
    operation_free(&c->op);
}

static void change_if_permitted(struct operation *op, struct vnode *v)
{
    struct acl_change *c = CONTAINER_OF(op, struct acl_change, op);
    const struct mount *m = op->mount;
    const struct stat st = vnode_entry(m, v).attributes;
    int error = permissions_check_owner(op, v);

    if (error != 0 || (c->bytes == 0 && !has_acl(v, c->type))) {
        operation_end(op, error);
        return;
    }
    if ((st.st_mode & S_ISGID) != 0 && !permissions_have_group(m, op->request, st.st_gid, op->request->keeps_set_gid))
        c->clears_set_gid = !permissions_have_capability(m, op->request, CAP_FSETID);
    if (c->type == FS_ACL_ACCESS && !v->has_access_acl && fs_acl_is_minimal(bytes_of(c->value, c->bytes)))
        change_only_mode(c, st.st_mode);
    else
        send_change(c);
}

void mount_set_acl(struct mount *m, struct mount_request *r, uint64_t id, const char *name, const struct bytes *value)
{
    if (value != NULL && !fs_acl_is_valid(*value)) {
        r->done(r, value->n > FS_ACL_BYTES_MAX ? E2BIG : EINVAL);
        return;
    }
    size_t bytes = value != NULL ? value->n : 0;
    struct acl_change *c = operation_new(m, r, sizeof *c + bytes);

    if (c == NULL)
        return;
    c->id = id;
    c->type = fs_acl_type_of(bytes_str(name));
    c->bytes = bytes;
    if (value != NULL)
        memcpy(c->value, value->p, bytes);
    permissions_await(&c->op, id, change_if_permitted);
}
