/* The tree of directories: looks names up, adds, removes and moves them. */
#ifndef DFS_GATEWAY_FS_STORE_NAMES_H
#define DFS_GATEWAY_FS_STORE_NAMES_H

#include "gateway/fs/store/txn.h"

/* The inode that has the name, or NULL.  EINVAL, ENAMETOOLONG. */
int fs_name_find(struct fs_txn *t, uint64_t directory, struct bytes name, struct fs_node **out);
/* The same, and the name's row, which is zeroed if there is none. */
int fs_name_read(struct fs_txn *t, uint64_t directory, struct bytes name, struct fs_name *entry, struct fs_node **out);
/* Notes in a name that the inode has that it stems from this entry of the trash.  The note ends with the name. */
void fs_name_mark_restored(struct fs_txn *t, uint64_t directory, const struct fs_node *n, const struct fs_garbage *g);
/* Gives the inode a name that is free, in a directory that has links.  The name is borrowed until the transaction ends.  EMLINK. */
int fs_name_add(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n);
/* Takes a name from a file or an empty directory, and puts it in the trash.  The inode goes there with its last one. */
int fs_name_remove(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n, bool is_replaced);
/* These two only add and delete the entry.  They leave the links of `n` and the trash alone.  EMLINK. */
int fs_name_attach(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n);
void fs_name_detach(struct fs_txn *t, struct fs_node *directory, struct bytes name, struct fs_node *n);
/* Takes so many numbers of inodes, and returns the id with the first.  The others have the same tag.  That many are left. */
uint64_t fs_name_reserve_ids(struct fs_txn *t, uint32_t count);
/* Creates an inode with the next number, for a name that the caller adds.  ENOSPC. */
int fs_name_new_inode(struct fs_txn *t, uint32_t mode, struct fs_node **out);
/* Checks all of a Create but its place and its id.  EINVAL, ENOENT, ENAMETOOLONG. */
int fs_check_create(const Fs__Create *create);
/* Creates the inode of such a call, with what it inherits from the directory, for a name that the caller adds.  An id other than 0
 * has been reserved and is unused.  ENOSPC. */
int fs_name_create_inode(struct fs_txn *t, const Fs__Create *create, const struct fs_node *directory, struct fs_node **out);

/* The calls of net/pb/fs.proto. */
int fs_serve_lookup(struct fs_txn *t);
int fs_serve_create(struct fs_txn *t);
int fs_serve_link(struct fs_txn *t);
int fs_serve_unlink(struct fs_txn *t);
int fs_serve_rename(struct fs_txn *t);

#endif
