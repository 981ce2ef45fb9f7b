/* The calls on the attributes and the content of an inode. */
#ifndef DFS_GATEWAY_FS_STORE_FILES_H
#define DFS_GATEWAY_FS_STORE_FILES_H

#include "gateway/fs/store/extents.h"

/* The calls of net/pb/fs.proto. */
int fs_serve_get_inode(struct fs_txn *t);
int fs_serve_commit(struct fs_txn *t);
int fs_serve_move(struct fs_txn *t);
int fs_serve_resize(struct fs_txn *t);
int fs_serve_punch(struct fs_txn *t);

/* The permissions that the inode has after that change. */
uint32_t fs_mode_after(const Fs__Inode *inode, const Fs__Attributes *a);
/* Validates a Move and applies it to that content, whatever inode it names.  Without a node it only retires the needle.  The caller
 * saves the content's owner. */
int fs_file_move(struct fs_content *c, const Fs__Move *move);
/* Applies a Commit to that inode, instead of the one that it names. */
int fs_file_commit(struct fs_txn *t, const Fs__Commit *commit, uint64_t inode);

#endif
