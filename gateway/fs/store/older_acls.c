/* A file's own names are recorded in its object info.  A directory cannot know which ACLs are below it, so each one that is renamed
 * records that in its row, and a read of an untied ACL looks at all directories above. */
#include "gateway/fs/store/older_acls.h"

#include "gateway/fs/base/inode_acls.h"

static int save(struct fs_txn *t, struct fs_node *n, const struct inode_acls *acls)
{
    return inode_acls_write(&t->arena, acls, n->row->info, &n->row->info);
}

static void note_name_of_file(struct fs_txn *t, uint64_t directory, struct bytes name, struct fs_node *n)
{
    struct inode_acls acls;

    if (inode_acls_read(&t->arena, n->row, &acls) != 0 || acls.untied == NULL)
        return;
    if (inode_acls_note_name(&t->arena, &acls, directory, name) == 0)
        (void)save(t, n, &acls);
}

void fs_older_acl_note_attach(struct fs_txn *t, uint64_t directory, struct bytes name, struct fs_node *n)
{
    if (!S_ISDIR(n->inode->mode)) {
        note_name_of_file(t, directory, name, n);
        return;
    }
    if (n->is_new || !t->system->has_buckets || fs_is_subvolume_root(n))
        return;
    if (n->row->directory != directory || !bytes_eq(fs_bytes(n->row->name), name))
        (void)inode_acls_note_move(&t->arena, n->row, fs_txn_version(t));
}

void fs_older_acl_note_detach(struct fs_txn *t, uint64_t directory, struct bytes name, struct fs_node *n)
{
    if (!S_ISDIR(n->inode->mode))
        note_name_of_file(t, directory, name, n);
}

int fs_older_acl_is_unmoved(struct fs_txn *t, uint64_t directory, uint64_t version, bool *out)
{
    *out = false;
    for (uint32_t depth = 0; directory != FS_ROOT_ID; depth++) {
        struct fs_node *n;
        int rc = depth < FS_DEPTH_MAX ? fs_node_follow(t, directory, &n) : DFS_ECORRUPT;

        if (rc != 0 || !inode_acls_is_unmoved(n->row, version))
            return rc;
        directory = n->row->directory;
    }
    *out = true;
    return 0;
}

/* If the entry's directory has always had its path, the other one stands in for it, and the name counts as the same. */
int fs_older_acl_follow_name(struct fs_txn *t, const struct fs_garbage *g, const struct fs_node *directory, struct fs_node *n)
{
    struct bytes name = fs_bytes(g->row->name);
    struct inode_acls acls;
    bool is_unmoved;

    if (directory->id == g->row->directory || !t->system->has_buckets)
        return 0;
    int rc = fs_older_acl_is_unmoved(t, g->row->directory, 0, &is_unmoved);

    if (rc != 0 || !is_unmoved)
        return rc;
    fs_node_change(t, n);
    if (S_ISDIR(n->inode->mode)) {
        n->row->directory = directory->id;
        return 0;
    }
    rc = inode_acls_read(&t->arena, n->row, &acls);
    if (rc != 0 || acls.untied == NULL)
        return rc;
    bool is_lost = !inode_acls_had_name(&acls, g->row->directory, name); /* a name that it lacks is recorded if it once had it */

    if (is_lost && inode_acls_had_name(&acls, directory->id, name)) {
        note_name_of_file(t, g->row->directory, name, n);
        note_name_of_file(t, directory->id, name, n);
    }
    return 0;
}

/* The directory's version and ctime are those of the undo, so object info of release 0.7.0 takes those of its deletion. */
int fs_older_acl_follow_key(struct fs_txn *t, const struct fs_garbage *g, struct fs_node *directory)
{
    struct inode_acls acls;
    bool is_unmoved = true;
    int rc = inode_acls_read(&t->arena, directory->row, &acls);

    if (rc != 0 || acls.untied == NULL)
        return rc;
    if (acls.is_as_released) {
        acls.untied->version = g->number;
        acls.untied->as_of_ms = g->time_ms;
    }
    if (directory->id != g->row->inode)
        rc = fs_older_acl_is_unmoved(t, g->row->inode, acls.untied->version, &is_unmoved);
    if (!is_unmoved)
        inode_acls_drop_untied(&acls);
    return rc != 0 ? rc : save(t, directory, &acls);
}
