/* The holder's side of `dfs undo` and `dfs purge`. */
#ifndef DFS_GATEWAY_FS_STORE_UNDO_H
#define DFS_GATEWAY_FS_STORE_UNDO_H

#include "gateway/fs/store/txn.h"

/* The calls of net/pb/fs.proto. */
int fs_serve_undo(struct fs_txn *t);
int fs_serve_user_undo(struct fs_txn *t);
int fs_serve_purge(struct fs_txn *t);
/* Notes in the directory, and in those above it, that an undo reverts a removal of that time.  FS_UNFINISHED. */
int fs_note_undone(struct fs_txn *t, uint64_t directory, uint64_t removed_ms);

#endif
