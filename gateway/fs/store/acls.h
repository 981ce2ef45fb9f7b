/* The POSIX ACLs of inodes.  They are xattrs, which the holder keeps valid and in agreement with the mode. */
#ifndef DFS_GATEWAY_FS_STORE_ACLS_H
#define DFS_GATEWAY_FS_STORE_ACLS_H

#include "gateway/fs/base/acl.h"
#include "gateway/fs/store/txn.h"

/* *out is valid, or empty if the inode has none, which costs no read. */
int fs_acl_load(struct fs_txn *t, const struct fs_node *n, enum fs_acl_type type, struct bytes *out);
/* Changes the access ACL, if there is one, to agree with the inode's new mode. */
int fs_acl_follow_mode(struct fs_txn *t, struct fs_node *n);
/* Gives a new inode the access ACL of another with the same permissions, if that has one. */
int fs_acl_copy(struct fs_txn *t, const struct fs_node *from, struct fs_node *n);
/* Applies the directory's default ACL, if there is one, to a new inode of a mount or a bucket.  See Create.masked_bits. */
int fs_acl_inherit(struct fs_txn *t, const struct fs_node *directory, struct fs_node *n, uint32_t masked_bits);
/* Adds the access ACL of the result's first inode to the result. */
int fs_acl_respond(struct fs_txn *t);

/* Serves a SetXattr of net/pb/fs.proto that names an ACL. */
int fs_serve_set_acl(struct fs_txn *t);

#endif
