/* Decides who the user of a call is, and compares that with the modes and ACLs of inodes. */
#include "gateway/fs/store/viewer.h"

#include <unistd.h>

#include "gateway/fs/store/acls.h"

#define NO_GROUP UINT32_MAX

static bool is_in_group(const struct fs_user *user, uint32_t group, bool would_permit)
{
    const struct fs_viewer *v = CONTAINER_OF(user, const struct fs_viewer, user);

    if (v->caller == NULL || (group == 0 && v->lacks_group_0))
        return false;
    for (size_t i = 0; i < v->caller->n_groups; i++)
        if (v->caller->groups[i] == group)
            return true;
    return v->caller->may_have_other_groups && !would_permit;
}

static struct fs_viewer viewer_of(const Fs__Key *key, const Fs__Caller *caller)
{
    Fs__Squash squash = key != NULL ? key->squash : FS__SQUASH__SQUASH_NONE;

    if (squash == FS__SQUASH__SQUASH_NONE && caller == NULL)
        return (struct fs_viewer){.is_root = true};
    if (squash == FS__SQUASH__SQUASH_NONE || (squash == FS__SQUASH__SQUASH_ROOT && caller != NULL && caller->uid != 0))
        return (struct fs_viewer){.user = {.uid = caller->uid, .gid = NO_GROUP, .is_in_group = is_in_group},
                                  .caller = caller,
                                  .lacks_group_0 = squash != FS__SQUASH__SQUASH_NONE};
    return (struct fs_viewer){.user = {.uid = key->uid, .gid = key->gid}};
}

int fs_viewer_init(struct fs_txn *t, const Fs__Viewpoint *viewpoint, struct fs_viewer *out)
{
    if (viewpoint == NULL || t->call->client != 0)
        return EINVAL;
    *out = viewer_of(t->key, viewpoint->user);
    out->mount_root = viewpoint->mount_root;
    int rc = fs_node_load(t, viewpoint->directory, &out->directory);

    if (rc != 0)
        return rc;
    return S_ISDIR(out->directory->inode->mode) ? 0 : ENOTDIR;
}

static bool may_do_all(const struct fs_viewer *v)
{
    return v == NULL || v->is_root;
}

bool fs_viewer_owns(const struct fs_viewer *v, const struct fs_node *n)
{
    return may_do_all(v) || n->inode->uid == v->user.uid;
}

int fs_viewer_check_access(struct fs_txn *t, const struct fs_viewer *v, const struct fs_node *n, uint32_t needed)
{
    struct fs_permissions permissions = {.mode = n->inode->mode, .uid = n->inode->uid, .gid = n->inode->gid};

    if (may_do_all(v))
        return 0;
    int rc = fs_acl_load(t, n, FS_ACL_ACCESS, &permissions.acl);

    if (rc != 0)
        return rc;
    return fs_acl_permits(&permissions, &v->user, needed) ? 0 : EACCES;
}

int fs_viewer_check_ancestors(struct fs_txn *t, const struct fs_viewer *v, struct fs_node *n)
{
    int rc = 0;

    for (uint32_t depth = 0; rc == 0 && n->id != v->mount_root && n->id != FS_ROOT_ID && n->id != fs_confinement(t); depth++) {
        rc = depth < FS_DEPTH_MAX ? fs_node_load(t, n->row->directory, &n) : ELOOP;
        if (rc == 0)
            rc = fs_viewer_check_access(t, v, n, X_OK);
    }
    return rc == ESTALE ? 0 : rc;
}

int fs_viewer_check_naming(struct fs_txn *t, const struct fs_viewer *v, const struct fs_node *directory, const struct fs_node *n)
{
    if ((directory->inode->mode & S_ISVTX) != 0 && !fs_viewer_owns(v, directory) && !fs_viewer_owns(v, n))
        return EACCES;
    return fs_viewer_check_access(t, v, directory, W_OK | X_OK);
}

/* Whether the inode gives rights that the user could not have given it, so that root may have removed it for that reason. */
static bool confers_rights(const struct fs_viewer *v, const struct fs_node *n)
{
    uint32_t mode = n->inode->mode;

    if (S_ISCHR(mode) || S_ISBLK(mode) || n->inode->has_capability)
        return true;
    if (!S_ISREG(mode))
        return false;
    if ((mode & S_ISUID) != 0 && !fs_viewer_owns(v, n))
        return true;
    return (mode & S_ISGID) != 0 && n->inode->gid != v->user.gid && !is_in_group(&v->user, n->inode->gid, true);
}

bool fs_viewer_has_claim(const struct fs_viewer *v, const Fs__Garbage *entry, const struct fs_node *n)
{
    return fs_viewer_owns(v, n) || (entry->remover != NULL && entry->remover->user == (uint64_t)v->user.uid + 1);
}

int fs_viewer_check_entry(struct fs_txn *t, const struct fs_viewer *v, const Fs__Garbage *entry, const struct fs_node *n)
{
    struct fs_node *directory;

    if (may_do_all(v))
        return 0;
    int rc = fs_node_follow(t, entry->directory, &directory);

    if (rc == 0)
        rc = fs_viewer_check_naming(t, v, directory, n);
    if (rc != 0)
        return rc;
    if (confers_rights(v, n))
        return EACCES;
    return fs_viewer_has_claim(v, entry, n) ? 0 : fs_viewer_check_access(t, v, n, R_OK);
}

static bool has_same_permissions(const Fs__Inode *a, const Fs__Inode *b)
{
    return a->mode == b->mode && a->uid == b->uid && a->gid == b->gid && a->acl_version == b->acl_version;
}

/* Whether the user could search a directory under its earlier permissions, and had `needed` if they have changed.  An entry does
 * not keep the ACL, so one that has changed since then grants nothing. */
static int check_earlier(struct fs_txn *t, const struct fs_viewer *v, uint64_t id, const Fs__Inode *earlier, uint32_t needed)
{
    struct fs_permissions permissions = {.mode = earlier->mode, .uid = earlier->uid, .gid = earlier->gid};
    struct fs_node *directory;
    int rc = fs_node_load(t, id, &directory);

    if (rc != 0 && rc != ESTALE)
        return rc;
    if (rc == 0 && has_same_permissions(earlier, directory->inode))
        return fs_viewer_check_access(t, v, directory, X_OK);
    if (earlier->has_access_acl && earlier->uid != v->user.uid)
        return EACCES;
    return fs_acl_permits(&permissions, &v->user, needed) ? 0 : EACCES;
}

/* Returns 0 if the directory is above the root of the user's mount, and otherwise EACCES. */
static int check_above_mount(struct fs_txn *t, const struct fs_viewer *v, uint64_t id)
{
    struct fs_node *n;
    int rc = fs_node_load(t, v->mount_root, &n);

    for (uint32_t depth = 0; rc == 0 && n->id != FS_ROOT_ID && depth < FS_DEPTH_MAX; depth++) {
        if (n->row->directory == id)
            return 0;
        rc = fs_node_load(t, n->row->directory, &n);
    }
    return rc == 0 || rc == ESTALE ? EACCES : rc;
}

static int check_guards(struct fs_txn *t, const struct fs_viewer *v, const Fs__Guards *guards)
{
    if (guards == NULL)
        return EACCES;
    for (size_t i = 0; i < guards->n_directories; i++) {
        const Fs__Inode *guard = guards->directories[i];
        int rc = check_earlier(t, v, guard->id, guard, X_OK);

        if (rc != 0)
            return rc == EACCES ? check_above_mount(t, v, guard->id) : rc;
    }
    return 0;
}

int fs_viewer_check_earlier_access(struct fs_txn *t, const struct fs_viewer *v, const Fs__Garbage *entry)
{
    int rc = entry->permissions != NULL ? check_earlier(t, v, entry->directory, entry->permissions, R_OK | X_OK) : EACCES;

    return rc != 0 ? rc : check_guards(t, v, entry->guards);
}

/* A chmod or a chown after the truncation says nothing about who may read the content from before it. */
int fs_viewer_check_content(struct fs_txn *t, const struct fs_viewer *v, const Fs__Garbage *entry)
{
    const Fs__Inode *earlier = entry->permissions;
    struct fs_node *n;

    if (may_do_all(v))
        return 0;
    int rc = fs_node_load(t, entry->inode, &n);

    if (rc != 0)
        return rc == ESTALE ? EACCES : rc;
    if (confers_rights(v, n))
        return EACCES;
    if (fs_viewer_owns(v, n) && (earlier == NULL || earlier->uid == v->user.uid))
        return 0;
    if (earlier == NULL || !has_same_permissions(earlier, n->inode))
        return EACCES;
    rc = fs_viewer_check_access(t, v, n, R_OK | W_OK);
    return rc != 0 ? rc : check_guards(t, v, entry->guards);
}
