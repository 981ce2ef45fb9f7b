/* The entry in the trash is like the lost name of a hard link: it keeps no inode, so the sweep and a purge only remove it. */
#include "gateway/fs/store/directory_keys.h"

#include "gateway/fs/store/trash.h"
#include "gateway/fs/store/xattrs.h"

int fs_directory_key_read(struct fs_txn *t, const struct fs_node *directory, Fs__DirectoryKey **out)
{
    Fs__DirectoryKey *key = FS_NEW(t, directory_key);
    struct bytes headers, tags;

    if (key == NULL)
        return DFS_ENOMEM;
    int rc = fs_xattr_read(t, directory, BYTES_LIT(FS_S3_HEADERS_XATTR), &headers);

    if (rc == 0)
        rc = fs_xattr_read(t, directory, BYTES_LIT(FS_S3_TAGS_XATTR), &tags);
    if (rc != 0)
        return rc;
    key->info = directory->row->info;
    key->headers = fs_binary(headers);
    key->tags = fs_binary(tags);
    *out = key;
    return 0;
}

/* An empty value removes it. */
static int put_xattr(struct fs_txn *t, struct fs_node *directory, const char *name, struct bytes value)
{
    struct fs_xattr_row x;
    int rc = fs_xattr_row_read(t->rows.map, directory->id, directory->row, bytes_str(name), &x);

    if (rc != 0 || (!x.exists && value.n == 0))
        return rc;
    rc = fs_xattr_row_store(t->rows.map, directory->row, &x, value.n != 0 ? &value : NULL);
    return rc == ENOSPC ? 0 : rc;
}

static int put_key(struct fs_txn *t, struct fs_node *directory, const Fs__DirectoryKey *key)
{
    fs_node_change(t, directory);
    directory->row->info = key->info;
    int rc = put_xattr(t, directory, FS_S3_HEADERS_XATTR, fs_bytes(key->headers));

    return rc != 0 ? rc : put_xattr(t, directory, FS_S3_TAGS_XATTR, fs_bytes(key->tags));
}

int fs_directory_key_delete(struct fs_txn *t, struct fs_node *directory)
{
    Fs__Garbage *lost = FS_MESSAGE(Garbage, garbage, .inode = directory->id, .directory = directory->row->directory,
                                   .name = directory->row->name, .subvolume = directory->inode->subvolume);
    int rc = fs_directory_key_read(t, directory, &lost->key);

    if (rc == 0)
        rc = fs_trash_name(t, directory, lost);
    if (rc == 0)
        rc = put_key(t, directory, FS_MESSAGE(DirectoryKey, directory_key));
    if (rc == 0)
        directory->row->implicit_version = directory->inode->version;
    return rc;
}

int fs_directory_key_restore(struct fs_txn *t, struct fs_node *directory, const Fs__DirectoryKey *key)
{
    int rc = put_key(t, directory, key);

    directory->row->implicit_version = 0;
    return rc;
}
