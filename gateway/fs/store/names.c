/* Serves the calls on names.  None of them scans a directory. */
#include "gateway/fs/store/names.h"

#include "gateway/fs/store/acls.h"
#include "gateway/fs/store/lease_checks.h"
#include "gateway/fs/store/older_acls.h"
#include "gateway/fs/store/space.h"
#include "gateway/fs/store/trash.h"

#define TAG_MASK ((UINT64_C(1) << FS_TAG_BITS) - 1)

/* A name in a directory, and the inode that has it, or NULL. */
struct place {
    struct fs_node *directory, *node;
    struct bytes name;
};

static bool is_directory(const struct fs_node *n)
{
    return S_ISDIR(n->inode->mode);
}

int fs_name_read(struct fs_txn *t, uint64_t directory, struct bytes name, struct fs_name *entry, struct fs_node **out)
{
    struct row_key k;
    struct bytes value;
    int rc = fs_check_name(name);

    *entry = (struct fs_name){0};
    *out = NULL;
    if (rc != 0)
        return rc;
    struct bytes key = row_of_key(&k, FS_ROW_NAME, directory, name);
    rc = map_get(t->rows.map, key, &value);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = fs_name_decode(key, value, entry);
    if (rc != 0)
        return rc;
    return fs_node_follow(t, entry->id, out);
}

int fs_name_find(struct fs_txn *t, uint64_t directory, struct bytes name, struct fs_node **out)
{
    struct fs_name entry;

    return fs_name_read(t, directory, name, &entry, out);
}

static int load_directory(struct fs_txn *t, uint64_t id, struct fs_node **out)
{
    int rc = fs_node_load(t, id, out);

    if (rc != 0)
        return rc;
    return is_directory(*out) ? 0 : ENOTDIR;
}

/* ENOENT: the directory is in the trash. */
static int find_place(struct fs_txn *t, uint64_t directory, ProtobufCBinaryData name, struct place *out)
{
    int rc = load_directory(t, directory, &out->directory);

    out->name = fs_bytes(name);
    rc = fs_both(rc, fs_name_find(t, directory, out->name, &out->node));
    if (rc == 0 && out->node != NULL && is_directory(out->node)) /* a backlog may fill or empty it */
        rc = fs_leases_admit_inode(t, out->node);
    if (rc != 0)
        return rc;
    return out->directory->inode->links == 0 ? ENOENT : 0;
}

/* ---- changing entries ---- */

static void change_directory(struct fs_txn *t, struct fs_node *directory)
{
    fs_node_change(t, directory);
    directory->has_changed_data = true;
    directory->has_set_times = true;
    directory->inode->mtime_s = t->call->time_s;
    directory->inode->mtime_ns = t->call->time_ns;
    directory->row->restored_ms = 0;
    directory->row->restored_number = 0;
}

int fs_name_attach(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n)
{
    struct row_key k;
    char value[FS_NAME_VALUE_BYTES];

    if (is_directory(n) && directory->inode->links == UINT32_MAX)
        return EMLINK;
    fs_node_change(t, n);
    change_directory(t, directory);
    fs_older_acl_note_attach(t, directory->id, name, n);
    n->row->directory = directory->id;
    n->row->name = fs_binary(name);
    directory->row->entries++;
    directory->inode->links += is_directory(n);
    map_put(t->rows.map, row_of_key(&k, FS_ROW_NAME, directory->id, name), fs_name_value(value, n->id, n->inode->mode));
    return 0;
}

void fs_name_detach(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n)
{
    struct row_key k;

    fs_node_change(t, n);
    change_directory(t, directory);
    fs_older_acl_note_detach(t, directory->id, name, n);
    n->has_lost_name = true;
    directory->row->entries--;
    directory->inode->links -= is_directory(n);
    map_delete(t->rows.map, row_of_key(&k, FS_ROW_NAME, directory->id, name));
}

int fs_name_add(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n)
{
    if (n->inode->links >= FS_LINKS_MAX)
        return EMLINK;
    n->inode->links += is_directory(n) ? 2 : 1;
    return fs_name_attach(t, directory, name, n);
}

void fs_name_mark_restored(struct fs_txn *t, uint64_t directory, const struct fs_node *n, const struct fs_garbage *g)
{
    struct row_key k;
    char value[FS_NAME_VALUE_BYTES + FS_RESTORED_BYTES];

    fs_name_value(value, n->id, n->inode->mode);
    be64_put(value + FS_NAME_VALUE_BYTES, g->time_ms);
    be64_put(value + FS_NAME_VALUE_BYTES + 8, g->number);
    map_put(t->rows.map, row_of_key(&k, FS_ROW_NAME, directory, fs_bytes(g->row->name)), bytes_of(value, sizeof value));
}

int fs_name_remove(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n, bool is_replaced)
{
    const Fs__Garbage *lost =
        FS_MESSAGE(Garbage, garbage, .inode = n->id, .directory = directory->id, .name = fs_binary(name),
                   .subvolume = n->inode->subvolume, .was_replaced = is_replaced, .directory_mtime_s = directory->inode->mtime_s,
                   .directory_mtime_ns = directory->inode->mtime_ns);

    fs_name_detach(t, directory, name, n);
    n->inode->links = is_directory(n) || n->inode->links == 0 ? 0 : n->inode->links - 1;
    return fs_trash_name(t, n, lost);
}

/* ---- reading ---- */

/* The directory changes with each of its entries, and a read of its row would wait for that record.  So the child is
 * admitted in its place, if both are in the same subvolume. */
int fs_serve_lookup(struct fs_txn *t)
{
    const Fs__Lookup *lookup = t->call->lookup;
    struct fs_node *n, *directory;
    int rc = fs_name_find(t, lookup->directory, fs_bytes(lookup->name), &n);

    if (rc != 0)
        return rc;
    if (n == NULL || n->id == fs_confinement(t))
        rc = load_directory(t, lookup->directory, &directory);
    else
        rc = fs_node_admit(t, n);
    if (rc == 0 && n != NULL)
        rc = fs_leases_admit_directory(t, lookup->directory, n->inode->subvolume);
    if (rc != 0)
        return rc;
    if (n == NULL)
        return ENOENT;
    return fs_node_respond(t, n);
}

/* ---- adding and removing ---- */

int fs_check_create(const Fs__Create *create)
{
    if (!fs_is_valid_mode(create->mode))
        return EINVAL;
    if (!S_ISLNK(create->mode))
        return create->target.len == 0 ? 0 : EINVAL;
    if (create->target.len == 0)
        return ENOENT;
    if (create->target.len > FS_TARGET_MAX)
        return ENAMETOOLONG;
    return memchr(create->target.data, '\0', create->target.len) == NULL ? 0 : EINVAL;
}

uint64_t fs_name_reserve_ids(struct fs_txn *t, uint32_t count)
{
    uint64_t first = t->counters->last_number + 1;

    t->counters->last_number += count;
    return first << FS_TAG_BITS | (fs_txn_version(t) & TAG_MASK);
}

/* With the id 0 it takes the next number. */
static int new_inode(struct fs_txn *t, uint64_t id, uint32_t mode, struct fs_node **out)
{
    if (fs_space_rejects_names(t) && !t->is_backlog)
        return ENOSPC;
    if (id == 0 && t->counters->last_number >= fs_inode_number(UINT64_MAX))
        return ENOSPC;
    return fs_node_create(t, id != 0 ? id : fs_name_reserve_ids(t, 1), mode, out);
}

int fs_name_new_inode(struct fs_txn *t, uint32_t mode, struct fs_node **out)
{
    return new_inode(t, 0, mode, out);
}

int fs_name_create_inode(struct fs_txn *t, const Fs__Create *create, const struct fs_node *directory, struct fs_node **out)
{
    bool inherits = (directory->inode->mode & S_ISGID) != 0;
    uint32_t mode = create->mode;

    if (inherits && S_ISDIR(mode))
        mode |= S_ISGID;
    int rc = new_inode(t, create->id, mode, out);

    if (rc != 0)
        return rc;
    Fs__Inode *inode = (*out)->inode;

    inode->subvolume = directory->inode->subvolume;
    inode->uid = create->uid;
    inode->gid = inherits ? directory->inode->gid : create->gid;
    inode->device = S_ISCHR(create->mode) || S_ISBLK(create->mode) ? create->device : 0;
    inode->target = create->target;
    inode->size += create->target.len;
    if (create->id != 0) /* the directory had no default ACL when the mount confirmed the call */
        return 0;
    return fs_acl_inherit(t, directory, *out, create->masked_bits);
}

int fs_serve_create(struct fs_txn *t)
{
    const Fs__Create *create = t->call->create;
    struct place p;
    struct fs_node *n;
    int rc = create->id == 0 ? fs_check_create(create) : EINVAL;

    if (rc != 0)
        return rc;
    rc = find_place(t, create->directory, create->name, &p);
    if (rc != 0)
        return rc;
    if (p.node != NULL) {
        rc = fs_node_respond(t, p.node);
        return rc != 0 ? rc : EEXIST;
    }
    rc = fs_name_create_inode(t, create, p.directory, &n);
    if (rc != 0)
        return rc;
    return fs_name_add(t, p.directory, p.name, n);
}

int fs_serve_link(struct fs_txn *t)
{
    const Fs__Link *link = t->call->link;
    struct place p;
    struct fs_node *n;
    int rc = fs_node_load(t, link->inode, &n);

    rc = fs_both(rc, find_place(t, link->directory, link->name, &p));
    if (rc != 0)
        return rc;
    if (p.node != NULL)
        return EEXIST;
    if (is_directory(n))
        return EPERM;
    if (n->inode->subvolume != p.directory->inode->subvolume)
        return EXDEV;
    if (n->inode->links == 0)
        return ENOENT;
    if (fs_space_rejects_names(t))
        return ENOSPC;
    return fs_name_add(t, p.directory, p.name, n);
}

static int check_removal(const struct fs_node *n, bool must_be_directory)
{
    if (is_directory(n) != must_be_directory)
        return must_be_directory ? ENOTDIR : EISDIR;
    if (fs_is_subvolume_root(n))
        return EBUSY;
    return n->row->entries == 0 ? 0 : ENOTEMPTY;
}

int fs_serve_unlink(struct fs_txn *t)
{
    const Fs__Unlink *unlink = t->call->unlink;
    struct place p;
    int rc = find_place(t, unlink->directory, unlink->name, &p);

    if (rc != 0)
        return rc;
    if (p.node == NULL)
        return ENOENT;
    rc = check_removal(p.node, unlink->is_directory);
    if (rc != 0)
        return rc;
    return fs_name_remove(t, p.directory, p.name, p.node, false);
}

/* ---- renaming ---- */

/* EINVAL: the inode at `from` is `directory`, or above it.  ELOOP: the tree is too deep to tell. */
static int check_not_above(struct fs_txn *t, const struct place *from, struct fs_node *directory)
{
    int rc = 0;

    if (!is_directory(from->node))
        return 0;
    for (uint32_t depth = 0; rc == 0 && directory != from->directory && directory->id != FS_ROOT_ID; depth++) {
        if (directory == from->node)
            return EINVAL;
        if (depth == FS_DEPTH_MAX)
            return ELOOP;
        rc = fs_node_follow(t, directory->row->directory, &directory);
        if (rc == 0) /* a backlog may move it */
            rc = fs_leases_admit_inode(t, directory);
    }
    return rc;
}

static int check_rename(struct fs_txn *t, const struct place *from, const struct place *to)
{
    const Fs__Rename *rename = t->call->rename;

    if (from->node == NULL || (rename->exchanges && to->node == NULL))
        return ENOENT;
    if (rename->no_replace && to->node != NULL)
        return EEXIST;
    if (fs_is_subvolume_root(from->node) || (to->node != NULL && fs_is_subvolume_root(to->node)))
        return EBUSY;
    if (from->directory->inode->subvolume != to->directory->inode->subvolume)
        return EXDEV;
    int rc = check_not_above(t, from, to->directory);
    if (rc != 0)
        return rc;
    if (to->node == NULL || to->node == from->node)
        return 0;
    if (rename->exchanges)
        return check_not_above(t, to, from->directory);
    return check_removal(to->node, is_directory(from->node));
}

static int leave_whiteout(struct fs_txn *t, const struct place *p, const Fs__Whiteout *whiteout)
{
    const Fs__Create *create = FS_MESSAGE(Create, create, .mode = S_IFCHR, .uid = whiteout->uid, .gid = whiteout->gid);
    struct fs_node *n;
    int rc = fs_name_create_inode(t, create, p->directory, &n);

    if (rc != 0)
        return rc;
    return fs_name_add(t, p->directory, p->name, n);
}

int fs_serve_rename(struct fs_txn *t)
{
    const Fs__Rename *rename = t->call->rename;
    const Fs__Whiteout *whiteout = rename->whiteout;
    struct place from, to;

    if (rename->exchanges && (rename->no_replace || whiteout != NULL))
        return EINVAL;
    if (whiteout != NULL && rename->name.len != 0)
        return EINVAL;
    int rc = find_place(t, rename->directory, whiteout != NULL ? whiteout->name : rename->name, &from);
    rc = fs_both(rc, find_place(t, rename->new_directory, rename->new_name, &to));
    if (rc != 0)
        return rc;
    rc = check_rename(t, &from, &to);
    if (rc != 0)
        return rc;
    if (from.node == to.node)
        return fs_node_respond(t, from.node);
    fs_name_detach(t, from.directory, from.name, from.node);
    if (rename->exchanges) {
        fs_name_detach(t, to.directory, to.name, to.node);
        rc = fs_name_attach(t, from.directory, from.name, to.node);
    } else if (to.node != NULL) {
        rc = fs_name_remove(t, to.directory, to.name, to.node, true);
    }
    if (rc == 0 && whiteout != NULL)
        rc = leave_whiteout(t, &from, whiteout);
    if (rc != 0)
        return rc;
    return fs_name_attach(t, to.directory, to.name, from.node);
}
