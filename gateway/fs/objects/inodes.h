/* Creates the inodes for new keys.  An S3 client has no uid and no umask, so their owners and permissions come from the tree.  The
 * conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_INODES_H
#define DFS_GATEWAY_FS_OBJECTS_INODES_H

#include "gateway/fs/objects/keys.h"

/* Gives the key of a place that is not blocked an inode, and creates its missing parents as implicit directories.  A file is always
 * new and empty, and the one that it replaces goes to the trash.  A directory that exists stays.  ENOSPC, EMLINK. */
int object_make_inode(struct object_txn *o, const struct object_place *place, struct fs_node **out);

#endif
