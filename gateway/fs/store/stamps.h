/* Lets a restore give an inode what S3 had said about the saved one.  A stamp makes an object public and vouches for its content,
 * so only commands may do that.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_STAMPS_H
#define DFS_GATEWAY_FS_STORE_STAMPS_H

#include "gateway/fs/base/stamp_xattr.h"
#include "gateway/fs/store/txn.h"

/* GetXattr and SetXattr for FS_STAMP_XATTR. */
int fs_serve_get_stamp(struct fs_txn *t);
int fs_serve_set_stamp(struct fs_txn *t);

#endif
