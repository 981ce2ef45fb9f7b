/* Keeps the untied S3 ACLs of gateway/fs/base/inode_acls.h where release 0.7.0 has served them, while names change.  The
 * conventions of txn.h apply.  The functions without a result leave a lack of memory to fs_txn_finish(). */
#ifndef DFS_GATEWAY_FS_STORE_OLDER_ACLS_H
#define DFS_GATEWAY_FS_STORE_OLDER_ACLS_H

#include "gateway/fs/store/txn.h"

/* The inode, which has been changed, gets the name.  Its row still has the previous one. */
void fs_older_acl_note_attach(struct fs_txn *t, uint64_t directory, struct bytes name, struct fs_node *n);
/* The inode, which has been changed, loses the name. */
void fs_older_acl_note_detach(struct fs_txn *t, uint64_t directory, struct bytes name, struct fs_node *n);

/* Whether the directory and those above it have the names that they had at this version.  All must exist.  It recalls
 * no lease. */
int fs_older_acl_is_unmoved(struct fs_txn *t, uint64_t directory, uint64_t version, bool *out);

/* An undo is about to give `n` the name of its entry in `directory`, which may have taken the path of the entry's own. */
int fs_older_acl_follow_name(struct fs_txn *t, const struct fs_garbage *g, const struct fs_node *directory, struct fs_node *n);
/* An undo has given `directory` the object info of the directory that the entry names, which may be the same. */
int fs_older_acl_follow_key(struct fs_txn *t, const struct fs_garbage *g, struct fs_node *directory);

#endif
