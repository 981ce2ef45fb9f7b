/* Lets a restore give an inode what S3 had said about the saved one.  Object info makes an object public and vouches for its
 * content, so only commands may do that.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_OBJECT_INFO_H
#define DFS_GATEWAY_FS_STORE_OBJECT_INFO_H

#include "gateway/fs/base/info_xattr.h"
#include "gateway/fs/store/txn.h"

/* GetXattr and SetXattr for FS_INFO_XATTR. */
int fs_serve_get_info(struct fs_txn *t);
int fs_serve_set_info(struct fs_txn *t);

#endif
