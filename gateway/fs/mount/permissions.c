#include "gateway/fs/mount/permissions.h"

#include "gateway/fs/base/acl.h"
#include "gateway/fs/mount/export.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

/* ---- the caller ---- */

void mount_squash(const struct mount *m, struct mount_request *r)
{
    r->is_squashed = m->options.squashes_all || (m->options.squashes_root && r->uid == 0);
    r->loses_group_0 = m->options.squashes_root && !r->is_squashed;
    if (r->is_squashed)
        r->uid = m->options.squash_uid;
    if (r->is_squashed || (r->loses_group_0 && r->gid == 0))
        r->gid = m->options.squash_gid;
}

/* The groups of a thread in another PID namespace are unknown.  If its own group was 0, it is taken to have no others. */
bool permissions_describe_caller(const struct mount *m, const struct mount_request *r, Fs__Caller *out)
{
    bool has_group_0 = r->gid == m->options.squash_gid;
    int count = 0;

    if (!r->loses_group_0)
        return false;
    if (m->options.callers != NULL)
        count = m->options.callers->list_groups(r->thread, out->groups);
    out->uid = r->uid;
    out->may_have_other_groups = count > (int)MOUNT_GROUPS_MAX || (count < 0 && !has_group_0);
    out->n_groups = count < 0 ? 0 : min_u64((uint64_t)count, MOUNT_GROUPS_MAX);
    for (size_t i = 0; i < out->n_groups; i++)
        has_group_0 |= out->groups[i] == 0;
    out->groups[out->n_groups++] = r->gid;
    return has_group_0 || out->may_have_other_groups;
}

/* The kernel's server has made its own checks, and lets owners write their read-only files. */
static bool is_by_nfs_server(const struct mount *m, struct mount_request *r)
{
    return export_server_of(m, r) == NFS_SERVER_KERNEL;
}

static bool can_read_credentials(const struct mount *m, struct mount_request *r)
{
    return m->options.callers != NULL && !is_by_nfs_server(m, r);
}

bool permissions_need_check(const struct operation *op)
{
    struct mount_request *r = op->request;

    return r->uid != 0 && r->uid != MOUNT_UID_UNKNOWN && r->thread != 0 && can_read_credentials(op->mount, r);
}

bool permissions_have_capability(const struct mount *m, struct mount_request *r, unsigned capability)
{
    struct mount_credentials credentials = {.capabilities = r->uid == 0 ? UINT64_MAX : 0, .is_in_group = false};

    if (!r->is_squashed && can_read_credentials(m, r))
        m->options.callers->read_credentials(r->thread, r->gid, &credentials);
    return (credentials.capabilities & (UINT64_C(1) << capability)) != 0;
}

bool permissions_have_group(const struct mount *m, struct mount_request *r, uint32_t group, bool guess)
{
    struct mount_credentials credentials = {.capabilities = 0, .is_in_group = guess};

    if (r->gid == group)
        return true;
    if (r->is_squashed || (r->loses_group_0 && group == 0))
        return false;
    if (r->uid != MOUNT_UID_UNKNOWN && can_read_credentials(m, r))
        m->options.callers->read_credentials(r->thread, group, &credentials);
    return credentials.is_in_group;
}

static bool has_namespace_over(const struct operation *op, uint32_t owner)
{
    return permissions_need_check(op) && !op->request->is_squashed &&
           op->mount->options.callers->has_namespace_over(op->request->thread, owner);
}

/* ---- access ---- */

struct checked_user {
    struct fs_user user;
    const struct operation *op;
    bool is_strict;
};

static bool is_in_group(const struct fs_user *user, uint32_t group, bool would_permit)
{
    const struct checked_user *u = (const struct checked_user *)user;
    bool guess = u->is_strict ? !would_permit : would_permit;

    return permissions_have_group(u->op->mount, u->op->request, group, guess);
}

static bool has_access(const struct operation *op, const struct vnode *v, uint32_t needed, bool is_strict)
{
    const struct mount *m = op->mount;
    struct mount_request *r = op->request;
    const struct stat st = vnode_entry(m, v).attributes;
    const struct fs_permissions p = {.mode = st.st_mode, .uid = st.st_uid, .gid = st.st_gid, .acl = vnode_acl(m, v)};
    const struct checked_user u = {
        .user = {.uid = r->uid, .gid = r->gid, .is_in_group = is_in_group}, .op = op, .is_strict = is_strict};
    bool lacks_acl = v->has_access_acl && p.acl.n == 0 && r->uid != p.uid; /* it has changed since the result */

    if (r->uid == 0 || r->uid == MOUNT_UID_UNKNOWN || (!lacks_acl && fs_acl_permits(&p, &u.user, needed)))
        return true;
    if (permissions_have_capability(m, r, CAP_DAC_OVERRIDE))
        return true;
    if (needed == R_OK && permissions_have_capability(m, r, CAP_DAC_READ_SEARCH))
        return true;
    return !is_strict && (lacks_acl || is_by_nfs_server(m, r) || has_namespace_over(op, p.uid));
}

int permissions_check_access(const struct operation *op, const struct vnode *v, uint32_t needed)
{
    return has_access(op, v, needed, false) ? 0 : EACCES;
}

int permissions_check_strictly(const struct operation *op, const struct vnode *v, uint32_t needed)
{
    return has_access(op, v, needed, true) ? 0 : EACCES;
}

void mount_check_access(struct mount *m, struct mount_request *r, uint64_t id, uint32_t needed)
{
    struct operation *op = operation_new(m, r, sizeof *op);
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = id));

    call->opens = needed;
    if (op != NULL)
        operation_call(op, call, operation_end_with_error);
}

/* ---- changes of attributes ---- */

static int check_capability(const struct operation *op, uint32_t owner, unsigned capability)
{
    return permissions_have_capability(op->mount, op->request, capability) || has_namespace_over(op, owner) ? 0 : EPERM;
}

int permissions_check_owner(const struct operation *op, const struct vnode *v)
{
    uint32_t owner = vnode_entry(op->mount, v).attributes.st_uid;

    if (!permissions_need_check(op) || op->request->uid == owner)
        return 0;
    return check_capability(op, owner, CAP_FOWNER);
}

/* Before any user's write, the kernel may set nothing, or before Linux 5.11 clear set-ID bits. */
static bool only_clears_set_id(const struct stat *st, const struct mount_attributes *a)
{
    uint32_t set_id = st->st_mode & (S_ISUID | S_ISGID);

    return a->mask == 0 || (a->mask == FS_SET_MODE && (a->mode | set_id) == (st->st_mode & ALLPERMS));
}

static bool owner_may_set(const struct operation *op, const struct stat *st, const struct mount_attributes *a)
{
    if ((a->mask & FS_SET_UID) != 0 && a->uid != st->st_uid)
        return false;
    return (a->mask & FS_SET_GID) == 0 || a->gid == st->st_gid || permissions_have_group(op->mount, op->request, a->gid, true);
}

int permissions_check_change(const struct operation *op, const struct vnode *v, const struct mount_attributes *a)
{
    const struct stat st = vnode_entry(op->mount, v).attributes;
    bool is_owner = op->request->uid == st.st_uid;
    bool is_touch = a->mask == (FS_SET_ATIME | FS_SET_MTIME) && a->atime.tv_nsec == UTIME_NOW && a->mtime.tv_nsec == UTIME_NOW;

    if (a->sets_size || (is_touch && permissions_check_owner(op, v) != 0))
        return permissions_check_access(op, v, W_OK);
    if (only_clears_set_id(&st, a) || (is_owner && owner_may_set(op, &st, a)))
        return 0;
    return check_capability(op, st.st_uid, (a->mask & (FS_SET_UID | FS_SET_GID)) != 0 ? CAP_CHOWN : CAP_FOWNER);
}

/* ---- fetching ---- */

/* It is an operation of its own, because the one that waits for it may have prepared its call. */
struct permission_query {
    struct operation op;
    struct operation *waiter;
    permission_step *resume;
};

static void on_permissions(struct operation *op, const struct outcome *outcome)
{
    const struct permission_query *q = CONTAINER_OF(op, struct permission_query, op);

    if (outcome->error != 0)
        operation_end(q->waiter, outcome->error);
    else if (q->waiter->request->is_abandoned)
        operation_end(q->waiter, EINTR);
    else
        q->resume(q->waiter, outcome->vnode);
    operation_free(op);
}

void permissions_await(struct operation *op, uint64_t id, permission_step *resume)
{
    struct vnode *v = vnode_find(op->mount, id);

    if (v != NULL && vnode_lease_ms(op->mount, v) > 0 && (!v->has_access_acl || vnode_acl(op->mount, v).n != 0)) {
        resume(op, v);
        return;
    }
    struct permission_query *q = operation_new(op->mount, NULL, sizeof *q);

    if (q == NULL) {
        operation_end(op, ENOMEM);
        return;
    }
    q->waiter = op;
    q->resume = resume;
    operation_call(&q->op, FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = id)), on_permissions);
}
