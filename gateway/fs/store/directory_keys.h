/* A directory is the key `d/` of a bucket, unless it is implicit (gateway/fs/objects/DESIGN.md).  This moves that key to the trash
 * and back, while the directory stays.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_DIRECTORY_KEYS_H
#define DFS_GATEWAY_FS_STORE_DIRECTORY_KEYS_H

#include "gateway/fs/store/txn.h"

/* The most by which the xattrs of a key add to a step that deletes or restores it. */
#define FS_DIRECTORY_KEY_BYTES_MAX (2 * FS_XATTR_BYTES_MAX)

/* The key of a directory that is not implicit.  It may be in the trash. */
int fs_directory_key_read(struct fs_txn *t, const struct fs_node *directory, Fs__DirectoryKey **out);
/* Makes a directory that has a name implicit, and puts its key in the trash. */
int fs_directory_key_delete(struct fs_txn *t, struct fs_node *directory);
/* Gives the key to an implicit directory, also in a full store.  It leaves out an xattr for which the others leave no room. */
int fs_directory_key_restore(struct fs_txn *t, struct fs_node *directory, const Fs__DirectoryKey *key);

#endif
