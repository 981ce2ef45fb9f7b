#include "gateway/fs/objects/inodes.h"

#include "gateway/fs/base/conflict_name.h"
#include "gateway/fs/store/acls.h"
#include "gateway/fs/store/names.h"

#define LAST_INODE_BYTES (128u << 10) /* more than the ACLs, headers and tags of an object take */

/* The group bits of a directory with an ACL are its mask, which may allow more than the owning group has. */
static int read_plain_mode(struct fs_txn *t, const struct fs_node *directory, uint32_t *out)
{
    struct bytes acl;
    int rc = fs_acl_load(t, directory, FS_ACL_ACCESS, &acl);

    if (rc == 0)
        *out = acl.n != 0 ? fs_acl_plain_mode(acl) : directory->inode->mode & ACCESSPERMS;
    return rc;
}

/* The next inode would look like a conflict copy if its name happened to end with its number. */
static void skip_number_of(struct fs_txn *t, struct bytes name)
{
    if (fs_conflict_number(name) == t->counters->last_number + 1)
        (void)fs_name_reserve_ids(t, 1);
}

static int create_in(struct fs_txn *t, struct fs_node *directory, struct bytes name, bool is_directory, struct fs_node **out)
{
    const Fs__Inode *parent = directory->inode;
    uint32_t wanted = is_directory ? ACCESSPERMS : DEFFILEMODE;
    uint32_t type = is_directory ? S_IFDIR | (parent->mode & S_ISVTX) : S_IFREG;
    uint32_t permitted;
    int rc = read_plain_mode(t, directory, &permitted);

    if (rc != 0)
        return rc;
    const Fs__Create *create = FS_MESSAGE(Create, create, .mode = type | (wanted & permitted), .masked_bits = wanted & ~permitted,
                                          .uid = parent->uid, .gid = parent->gid);

    skip_number_of(t, name);
    rc = fs_name_create_inode(t, create, directory, out);
    return rc != 0 ? rc : fs_name_add(t, directory, name, *out);
}

/* The new content gets neither the set-ID bits nor the capabilities of the old one. */
static int replace_in(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *old, struct fs_node **out)
{
    skip_number_of(t, name);
    int rc = fs_name_new_inode(t, S_IFREG | (old->inode->mode & ACCESSPERMS), out);

    if (rc != 0)
        return rc;
    (*out)->inode->subvolume = old->inode->subvolume;
    (*out)->inode->uid = old->inode->uid;
    (*out)->inode->gid = old->inode->gid;
    rc = fs_acl_copy(t, old, *out);
    if (rc == 0)
        rc = fs_name_remove(t, directory, name, old, true);
    return rc != 0 ? rc : fs_name_add(t, directory, name, *out);
}

int object_make_inode(struct object_txn *o, const struct object_place *place, struct fs_node **out)
{
    struct bytes rest = place->rest, name;
    struct fs_node *directory;

    if (place->node != NULL && S_ISDIR(place->node->inode->mode)) {
        *out = place->node;
        return 0;
    }
    int rc = fs_node_follow(o->txn, place->directory, &directory);

    if (rc != 0)
        return rc;
    if (place->node != NULL)
        return replace_in(o->txn, directory, rest, place->node, out);
    for (;;) {
        bool is_directory = object_take_name(&rest, &name);

        rc = create_in(o->txn, directory, name, is_directory, out);
        if (rc != 0 || rest.n == 0)
            return rc;
        if (!fs_txn_can_write(o->txn, LAST_INODE_BYTES)) /* each directory may inherit two ACLs */
            return object_reject(o, S3_KEY_TOO_LONG, "The key needs too many new directories. Create some of them first.");
        directory = *out;
        directory->row->implicit_version = directory->inode->version;
    }
}
