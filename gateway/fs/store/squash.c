/* A squashed caller is the key's user, with the key's group and no other.  Any other caller has been checked by the mount's kernel,
 * and is granted here what some user other than root, in groups other than 0, could do.  That kernel knows nothing of squashing,
 * so the call names a caller who may have passed as a member of group 0, and who is checked again without that group. */
#include "gateway/fs/store/squash.h"

#include <unistd.h>

#include "gateway/fs/store/acls.h"
#include "gateway/fs/store/files.h"
#include "gateway/fs/store/names.h"

#define SET_ID_BITS ((uint32_t)(S_ISUID | S_ISGID))
#define NO_ID       UINT32_MAX

static bool is_squashed(const struct fs_txn *t)
{
    return t->key->squash != FS__SQUASH__SQUASH_ROOT || !t->call->is_by_user;
}

static bool is_owner(const struct fs_txn *t, const struct fs_node *n)
{
    const Fs__Inode *inode = n->inode;

    if (is_squashed(t))
        return inode->uid == t->key->uid;
    if (t->call->caller != NULL && (inode->gid == 0 || inode->has_access_acl) && inode->uid != t->call->caller->uid)
        return false;
    return inode->uid != 0;
}

static bool is_in_group(const struct fs_txn *t, uint32_t gid)
{
    return is_squashed(t) ? gid == t->key->gid : gid != 0;
}

struct named_user {
    struct fs_user user;
    const Fs__Caller *caller;
};

static bool caller_is_in_group(const struct fs_user *user, uint32_t group, bool would_permit)
{
    const Fs__Caller *caller = ((const struct named_user *)user)->caller;

    if (group == 0)
        return false;
    for (size_t i = 0; i < caller->n_groups; i++)
        if (caller->groups[i] == group)
            return true;
    return caller->may_have_other_groups && would_permit;
}

/* `caller` may be NULL. */
static bool user_has(const Fs__Caller *caller, const struct fs_permissions *p, uint32_t needed)
{
    const struct fs_user of_group_0 = {.uid = NO_ID, .gid = 0, .is_in_group = NULL};

    if (!fs_acl_permits_non_root(p, needed))
        return false;
    if (caller == NULL || !fs_acl_permits(p, &of_group_0, needed))
        return true;
    const struct named_user named = {.user = {.uid = caller->uid, .gid = NO_ID, .is_in_group = caller_is_in_group},
                                     .caller = caller};

    return fs_acl_permits(p, &named.user, needed);
}

/* `needed` has R_OK, W_OK and X_OK.  EACCES. */
static int check_access(struct fs_txn *t, const struct fs_node *n, uint32_t needed)
{
    const struct fs_user user = {.uid = t->key->uid, .gid = t->key->gid, .is_in_group = NULL};
    struct fs_permissions permissions = {.mode = n->inode->mode, .uid = n->inode->uid, .gid = n->inode->gid};
    int rc = fs_acl_load(t, n, FS_ACL_ACCESS, &permissions.acl);

    if (rc != 0)
        return rc;
    if (!is_squashed(t))
        return user_has(t->call->caller, &permissions, needed) ? 0 : EACCES;
    return fs_acl_permits(&permissions, &user, needed) ? 0 : EACCES;
}

/* For the use of an open file.  Its owner may have opened it before a chmod, or has created it with a mode that forbids this. */
static int check_use(struct fs_txn *t, const struct fs_node *n, uint32_t needed)
{
    if (is_owner(t, n))
        return 0;
    return check_access(t, n, needed);
}

static int load_permitted(struct fs_txn *t, uint64_t id, uint32_t needed, struct fs_node **out)
{
    int rc = fs_node_load(t, id, out);

    if (rc != 0)
        return rc;
    return check_access(t, *out, needed);
}

/* ---- reading ---- */

/* Reading needs R_OK, or the other right. */
static int check_reading(struct fs_txn *t, uint64_t id, uint32_t other)
{
    struct fs_node *n;
    int rc = fs_node_load(t, id, &n);

    if (rc == 0)
        rc = check_use(t, n, R_OK);
    if (rc == EACCES)
        rc = check_access(t, n, other);
    return rc;
}

static int check_get_inode(struct fs_txn *t, const Fs__GetInode *get)
{
    struct fs_node *n;
    int rc = load_permitted(t, get->inode, t->call->opens & (R_OK | W_OK | X_OK), &n);

    if (rc != 0 || get->extent_limit == 0)
        return rc;
    return check_reading(t, get->inode, X_OK);
}

static int check_list(struct fs_txn *t, Fs__List *list)
{
    struct fs_node *n;
    int rc = load_permitted(t, list->directory, X_OK, &n);

    if (rc == EACCES)
        list->wants_inodes = false;
    else if (rc != 0)
        return rc;
    return check_use(t, n, R_OK);
}

/* ---- names ---- */

static int check_create(struct fs_txn *t, Fs__Create *create)
{
    struct fs_node *directory;
    int rc = load_permitted(t, create->directory, W_OK | X_OK, &directory);

    if (rc != 0)
        return rc;
    if (S_ISCHR(create->mode) || S_ISBLK(create->mode))
        return EPERM;
    if (is_squashed(t) || create->uid == 0)
        create->uid = t->key->uid;
    if (is_squashed(t) || create->gid == 0)
        create->gid = t->key->gid;
    if ((directory->inode->mode & S_ISGID) != 0 && !is_in_group(t, directory->inode->gid))
        create->mode &= ~(uint32_t)S_ISGID;
    return 0;
}

/* As with the kernel's fs.protected_hardlinks. */
static int check_link(struct fs_txn *t, const Fs__Link *link)
{
    struct fs_node *n;
    int rc = load_permitted(t, link->directory, W_OK | X_OK, &n);

    if (rc != 0)
        return rc;
    rc = fs_node_load(t, link->inode, &n);
    if (rc == 0)
        rc = check_use(t, n, R_OK | W_OK);
    return rc == EACCES ? EPERM : rc;
}

/* For a name that its inode, if it has one, loses.  A directory that gets another parent must be writable itself. */
static int check_removal(struct fs_txn *t, uint64_t id, ProtobufCBinaryData name, bool changes_parent)
{
    struct fs_node *directory, *n;
    int rc = load_permitted(t, id, W_OK | X_OK, &directory);

    if (rc == 0)
        rc = fs_name_find(t, id, fs_bytes(name), &n);
    if (rc != 0 || n == NULL)
        return rc;
    if ((directory->inode->mode & S_ISVTX) != 0 && !is_owner(t, directory) && !is_owner(t, n))
        return EPERM;
    if (changes_parent && S_ISDIR(n->inode->mode))
        return check_access(t, n, W_OK);
    return 0;
}

static int check_rename(struct fs_txn *t, const Fs__Rename *rename)
{
    bool changes_parent = rename->directory != rename->new_directory;

    if (rename->whiteout != NULL) /* it is a device */
        return EPERM;
    int rc = check_removal(t, rename->directory, rename->name, changes_parent);

    if (rc != 0)
        return rc;
    return check_removal(t, rename->new_directory, rename->new_name, changes_parent && rename->exchanges);
}

/* ---- contents and attributes ---- */

static int check_owners_change(const struct fs_txn *t, const Fs__Inode *inode, Fs__Attributes *a)
{
    uint32_t gid = (a->mask & FS_SET_GID) != 0 ? a->gid : inode->gid;

    if (((a->mask & FS_SET_UID) != 0 && a->uid != inode->uid) || (gid != inode->gid && !is_in_group(t, gid)))
        return EPERM;
    if (!is_in_group(t, gid) && !S_ISDIR(inode->mode))
        a->mode &= ~(uint32_t)S_ISGID;
    return 0;
}

/* A writer sets the times, and clears set-ID bits. */
static int check_writers_change(struct fs_txn *t, const struct fs_node *n, const Fs__Attributes *a)
{
    uint32_t mode = n->inode->mode & ALLPERMS;

    if ((a->mask & (FS_SET_UID | FS_SET_GID)) != 0)
        return EPERM;
    if ((a->mask & FS_SET_MODE) != 0 && (!S_ISREG(n->inode->mode) || (a->mode | (mode & SET_ID_BITS)) != mode))
        return EPERM;
    return check_access(t, n, W_OK);
}

/* Whether a program with that mode would run with rights that the caller lacks. */
static bool raises_rights(const struct fs_txn *t, const struct fs_node *n, uint32_t mode)
{
    bool sets_group = (mode & S_ISGID) != 0 && (mode & S_IXGRP) != 0;

    return n->inode->has_capability || ((mode & S_ISUID) != 0 && !is_owner(t, n)) || (sets_group && !is_in_group(t, n->inode->gid));
}

/* The attributes may be NULL. */
static int check_change(struct fs_txn *t, uint64_t id, Fs__Attributes *attributes, bool writes)
{
    Fs__Attributes none = FS__ATTRIBUTES__INIT;
    Fs__Attributes *a = attributes != NULL ? attributes : &none;
    struct fs_node *n;
    int rc = fs_node_load(t, id, &n);

    if (rc != 0)
        return rc;
    a->mode = fs_mode_after(n->inode, a);
    a->cleared_bits = 0; /* so that the mode which is checked is the one that is set */
    if (is_owner(t, n))
        rc = check_owners_change(t, n->inode, a);
    else
        rc = check_writers_change(t, n, a);
    if (rc != 0)
        return rc;
    return writes && raises_rights(t, n, fs_mode_after(n->inode, a)) ? EPERM : 0;
}

/* ---- xattrs ---- */

static bool is_in_namespace(ProtobufCBinaryData name, const char *prefix)
{
    return name.len >= strlen(prefix) && memcmp(name.data, prefix, strlen(prefix)) == 0;
}

static int check_get_xattr(struct fs_txn *t, const Fs__GetXattr *get)
{
    struct fs_node *n;
    int rc = load_permitted(t, get->inode, is_in_namespace(get->name, "user.") ? R_OK : 0, &n);

    if (rc != 0)
        return rc;
    if (bytes_eq(fs_bytes(get->name), BYTES_LIT(CLONE_MARK_XATTR))) /* the CSI driver reads it through the mount */
        return 0;
    return is_in_namespace(get->name, "trusted.") ? ENODATA : 0;
}

static int check_set_xattr(struct fs_txn *t, Fs__SetXattr *set)
{
    bool drops_capability = set->removes && bytes_eq(fs_bytes(set->name), bytes_str(FS_CAPABILITY_XATTR));
    struct fs_node *n;
    int rc = fs_node_load(t, set->inode, &n);

    if (rc != 0)
        return rc;
    if (fs_acl_type_of(fs_bytes(set->name)) != FS_ACL_NONE) {
        set->clears_set_gid |= !is_in_group(t, n->inode->gid);
        return is_owner(t, n) ? 0 : EPERM;
    }
    if (!drops_capability && !is_in_namespace(set->name, "user."))
        return EPERM;
    return check_use(t, n, W_OK);
}

/* A call that is not listed here is closed to these keys. */
int fs_squash_check_call(struct fs_txn *t)
{
    const Fs__Call *call = t->call;
    struct fs_node *n;

    switch (call->op_case) {
    case FS__CALL__OP_REGISTER_CLIENT:
        return call->is_by_user ? 0 : EPROTONOSUPPORT;
    case FS__CALL__OP_UNREGISTER_CLIENT:
    case FS__CALL__OP_POLL:
    case FS__CALL__OP_WATCH_LEASES:
    case FS__CALL__OP_RETURN_LEASE:
    case FS__CALL__OP_USER_UNDO: /* viewer.h squashes the user of these two */
    case FS__CALL__OP_BROWSE:
        return 0;
    case FS__CALL__OP_LOOKUP:
        return load_permitted(t, call->lookup->directory, X_OK, &n);
    case FS__CALL__OP_GET_INODE:
        return check_get_inode(t, call->get_inode);
    case FS__CALL__OP_LIST:
        return check_list(t, call->list);
    case FS__CALL__OP_CREATE:
        return check_create(t, call->create);
    case FS__CALL__OP_LINK:
        return check_link(t, call->link);
    case FS__CALL__OP_UNLINK:
        return check_removal(t, call->unlink->directory, call->unlink->name, false);
    case FS__CALL__OP_RENAME:
        return check_rename(t, call->rename);
    case FS__CALL__OP_COMMIT:
        return check_change(t, call->commit->inode, call->commit->attributes, call->commit->n_extents != 0);
    case FS__CALL__OP_MOVE:
        return check_change(t, call->move->inode, NULL, true);
    case FS__CALL__OP_RESIZE:
        return check_change(t, call->resize->inode, call->resize->attributes, true);
    case FS__CALL__OP_PUNCH:
        return check_change(t, call->punch->inode, call->punch->attributes, true);
    case FS__CALL__OP_GET_XATTR:
        return check_get_xattr(t, call->get_xattr);
    case FS__CALL__OP_SET_XATTR:
        return check_set_xattr(t, call->set_xattr);
    case FS__CALL__OP_TEST_LOCK:
        if (call->test_lock->waiter != NULL && call->test_lock->waiter->gives_up)
            return 0;
        return check_reading(t, call->test_lock->inode, W_OK);
    case FS__CALL__OP_SET_LOCK:
        if (!call->set_lock->claims && call->set_lock->lock != NULL && call->set_lock->lock->type == FS__LOCK_TYPE__UNLOCKED)
            return 0;
        return check_reading(t, call->set_lock->inode, W_OK);
    default:
        return EPERM;
    }
}
