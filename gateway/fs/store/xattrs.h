/* The extended attributes of inodes.  Each is a row, whatever its namespace. */
#ifndef DFS_GATEWAY_FS_STORE_XATTRS_H
#define DFS_GATEWAY_FS_STORE_XATTRS_H

#include "gateway/fs/store/txn.h"
#include "gateway/fs/store/xattr_rows.h"

/* The calls of net/pb/fs.proto. */
int fs_serve_get_xattr(struct fs_txn *t);
int fs_serve_set_xattr(struct fs_txn *t);
/* Sets an xattr whose present value the caller has read.  An empty value stands for its absence.  ENOSPC; in a full store only if
 * it grows. */
int fs_xattr_replace(struct fs_txn *t, struct fs_node *n, struct bytes name, struct bytes old, struct bytes value);
/* *out is empty if the inode has no such xattr.  An inode without any costs no read. */
int fs_xattr_read(struct fs_txn *t, const struct fs_node *n, struct bytes name, struct bytes *out);
/* Like fs_xattr_replace(), but it reads the present value itself, and leaves the inode alone if that is the same.  A full store
 * accepts it, as it does the tags of any object. */
int fs_xattr_write(struct fs_txn *t, struct fs_node *n, struct bytes name, struct bytes value);

#endif
