/* The ACL of a key in the call's bucket.  gateway/fs/base/inode_acls.h has the rules.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_OBJECT_ACLS_H
#define DFS_GATEWAY_FS_OBJECTS_OBJECT_ACLS_H

#include "gateway/fs/objects/keys.h"

/* These two recall no lease.  The second gives PRIVATE unless the ACL is from release 0.7.0, and not yet the bucket's own. */
int object_read_acl(struct object_txn *o, const struct object_name *name, S3__Acl *out);
int object_read_older_acl(struct object_txn *o, const struct object_name *name, S3__Acl *out);
/* Changes the inode, unless the key has that ACL already.  It rejects the call if the bucket blocks public ACLs, or if the inode
 * has too many. */
int object_write_acl(struct object_txn *o, const struct object_name *name, S3__Acl acl);
/* Ties such an older ACL to the bucket and the key.  It rejects the call if the inode has too many ACLs. */
int object_tie_acl(struct object_txn *o, const struct object_name *name);
/* Precedes the deletion or replacement of a key.  If the file has other links, it forgets the key's ACLs in all buckets.  A file
 * with one name takes them into the trash. */
int object_drop_acls(struct object_txn *o, const struct object_name *name);

#endif
