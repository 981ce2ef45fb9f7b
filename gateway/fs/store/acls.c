#include "gateway/fs/store/acls.h"

#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/xattrs.h"

/* ---- rows ---- */

static struct bytes name_of(enum fs_acl_type type)
{
    return bytes_str(type == FS_ACL_ACCESS ? FS_ACCESS_ACL_XATTR : FS_DEFAULT_ACL_XATTR);
}

/* *out is empty if there is no such row, and is not validated. */
static int read_row(struct fs_txn *t, uint64_t id, enum fs_acl_type type, struct bytes *out)
{
    struct row_key k;
    int rc = map_get(t->rows.map, row_of_key(&k, FS_ROW_XATTR, id, name_of(type)), out);

    if (rc != 0)
        *out = BYTES_NONE;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int read_valid(struct fs_txn *t, uint64_t id, enum fs_acl_type type, struct bytes *out)
{
    int rc = read_row(t, id, type, out);

    if (rc != 0)
        return rc;
    return fs_acl_is_valid(*out) ? 0 : DFS_ECORRUPT;
}

int fs_acl_load(struct fs_txn *t, const struct fs_node *n, enum fs_acl_type type, struct bytes *out)
{
    bool exists = type == FS_ACL_ACCESS ? n->inode->has_access_acl : n->inode->has_default_acl;

    *out = BYTES_NONE;
    if (!exists)
        return 0;
    return read_valid(t, n->id, type, out);
}

int fs_acl_respond(struct fs_txn *t)
{
    struct bytes acl;

    if (t->result.n_inodes == 0 || !t->result.inodes[0]->has_access_acl)
        return 0;
    int rc = read_valid(t, t->result.inodes[0]->id, FS_ACL_ACCESS, &acl);
    if (rc == 0)
        t->result.access_acl = fs_binary(acl);
    return rc;
}

static int replace(struct fs_txn *t, struct fs_node *n, enum fs_acl_type type, struct bytes old, struct bytes acl)
{
    if (bytes_eq(old, acl))
        return 0;
    if (type == FS_ACL_ACCESS)
        n->inode->has_access_acl = acl.n != 0;
    else
        n->inode->has_default_acl = acl.n != 0;
    n->inode->acl_version = fs_txn_version(t);
    n->has_changed_acl = true;
    return fs_xattr_replace(t, n, name_of(type), old, acl);
}

/* ---- modes ---- */

static void set_rights(struct fs_node *n, uint32_t rights)
{
    n->inode->mode = (n->inode->mode & ~(uint32_t)ACCESSPERMS) | rights;
}

/* The new access ACL has the entries of `pattern`, and the inode's mode. */
static int derive_access_acl(struct fs_txn *t, struct fs_node *n, struct bytes old, struct bytes pattern)
{
    char acl[FS_ACL_BYTES_MAX];

    memcpy(acl, pattern.p, pattern.n);
    fs_acl_set_mode(acl, pattern.n, n->inode->mode);
    return replace(t, n, FS_ACL_ACCESS, old, bytes_of(acl, pattern.n));
}

int fs_acl_follow_mode(struct fs_txn *t, struct fs_node *n)
{
    struct bytes old;
    int rc = fs_acl_load(t, n, FS_ACL_ACCESS, &old);

    if (rc != 0 || old.n == 0)
        return rc;
    return derive_access_acl(t, n, old, old);
}

int fs_acl_copy(struct fs_txn *t, const struct fs_node *from, struct fs_node *n)
{
    struct bytes acl;
    int rc = fs_acl_load(t, from, FS_ACL_ACCESS, &acl);

    return rc != 0 ? rc : replace(t, n, FS_ACL_ACCESS, BYTES_NONE, acl);
}

/* What a command restores must get only the ACLs that it had. */
int fs_acl_inherit(struct fs_txn *t, const struct fs_node *directory, struct fs_node *n, uint32_t masked_bits)
{
    struct bytes inherited;

    if ((t->client == 0 && !fs_txn_is_for_bucket(t)) || S_ISLNK(n->inode->mode))
        return 0;
    int rc = fs_acl_load(t, directory, FS_ACL_DEFAULT, &inherited);
    if (rc != 0 || inherited.n == 0)
        return rc;
    set_rights(n, (n->inode->mode | masked_bits) & fs_acl_mode(inherited));
    if (S_ISDIR(n->inode->mode))
        rc = replace(t, n, FS_ACL_DEFAULT, BYTES_NONE, inherited);
    if (rc != 0 || fs_acl_is_minimal(inherited))
        return rc;
    return derive_access_acl(t, n, BYTES_NONE, inherited);
}

/* ---- setting ---- */

static int enable(struct fs_txn *t)
{
    if (t->system->has_acls)
        return 0;
    t->system->has_acls = true;
    return fs_txn_save_system(t);
}

static int check_acl(const struct fs_node *n, enum fs_acl_type type, struct bytes acl)
{
    if (S_ISLNK(n->inode->mode))
        return EOPNOTSUPP;
    if (type == FS_ACL_DEFAULT && !S_ISDIR(n->inode->mode))
        return EACCES;
    if (acl.n > FS_ACL_BYTES_MAX)
        return E2BIG;
    return fs_acl_is_valid(acl) ? 0 : EINVAL;
}

int fs_serve_set_acl(struct fs_txn *t)
{
    const Fs__SetXattr *set = t->call->set_xattr;
    enum fs_acl_type type = fs_acl_type_of(fs_bytes(set->name));
    struct bytes acl = fs_bytes(set->value);
    struct bytes old;
    struct fs_node *n;
    int rc = fs_both(fs_node_load(t, set->inode, &n), read_row(t, set->inode, type, &old));

    if (rc != 0)
        return rc;
    fs_node_change(t, n);
    if (set->removes)
        return replace(t, n, type, old, BYTES_NONE);
    rc = check_acl(n, type, acl);
    if (rc != 0)
        return rc;
    if (type == FS_ACL_ACCESS) {
        set_rights(n, fs_acl_mode(acl));
        if (set->clears_set_gid)
            n->inode->mode &= ~(uint32_t)S_ISGID;
        if (fs_acl_is_minimal(acl))
            return replace(t, n, type, old, BYTES_NONE);
    }
    rc = enable(t);
    if (rc != 0)
        return rc;
    return replace(t, n, type, old, acl);
}
