/* The row of one xattr, and what its inode's row counts of it.  Nothing here gives the inode a new version or has it written, so
 * the end of a transaction can use it too.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_XATTR_ROWS_H
#define DFS_GATEWAY_FS_STORE_XATTR_ROWS_H

#include "gateway/fs/store/rows.h"
#include "gateway/map/map.h"

/* The metadata of the object that stands for the inode in a bucket; see gateway/fs/objects/attributes.h. */
#define FS_S3_HEADERS_XATTR "user.s3.headers"
#define FS_S3_TAGS_XATTR    "user.s3.tags"

struct fs_xattr_row {
    struct row_key key;
    struct bytes value; /* empty unless it exists */
    bool exists;
};

/* `owner` is the row of that inode.  An inode without any xattr costs no read. */
int fs_xattr_row_read(struct map_txn *map, uint64_t inode, const Fs__InodeRow *owner, struct bytes name, struct fs_xattr_row *out);
/* Gives the row that has been read a new value, or for NULL removes it, and updates the counts in `owner`.  ENOSPC: they would
 * exceed their limits, and nothing has changed. */
int fs_xattr_row_store(struct map_txn *map, Fs__InodeRow *owner, const struct fs_xattr_row *x, const struct bytes *value);

#endif
