/* The inode counts the bytes of its xattrs, which limits what a listing has to read. */
#include "gateway/fs/store/xattr_rows.h"

#include "needle/err.h"

int fs_xattr_row_read(struct map_txn *map, uint64_t inode, const Fs__InodeRow *owner, struct bytes name, struct fs_xattr_row *out)
{
    struct bytes key = row_of_key(&out->key, FS_ROW_XATTR, inode, name);
    int rc = owner->inode->xattrs != 0 ? map_get(map, key, &out->value) : DFS_ENOTFOUND;

    out->exists = rc == 0;
    if (!out->exists)
        out->value = BYTES_NONE;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int fs_xattr_row_store(struct map_txn *map, Fs__InodeRow *owner, const struct fs_xattr_row *x, const struct bytes *value)
{
    struct bytes key = bytes_of(x->key.p, x->key.n);
    uint32_t listed_bytes = (uint32_t)(key.n - ROW_HEAD_BYTES) + 1; /* the name and its NUL */
    uint32_t count = owner->inode->xattrs;
    uint32_t name_bytes = owner->xattr_name_bytes;
    uint32_t value_bytes = owner->xattr_value_bytes;

    if (x->exists) {
        count--;
        name_bytes -= listed_bytes;
        value_bytes -= (uint32_t)x->value.n;
    }
    if (value != NULL) {
        count++;
        name_bytes += listed_bytes;
        value_bytes += (uint32_t)value->n;
        if (name_bytes > FS_XATTR_BYTES_MAX || value_bytes > FS_XATTR_VALUES_MAX)
            return ENOSPC;
        map_put(map, key, *value);
    } else {
        map_delete(map, key);
    }
    owner->inode->xattrs = count;
    owner->xattr_name_bytes = name_bytes;
    owner->xattr_value_bytes = value_bytes;
    return 0;
}
