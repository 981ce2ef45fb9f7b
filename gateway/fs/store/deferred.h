/* The queue of deferred writes: the inline extents that the drain has yet to move to needles.  DESIGN.md has the rules.  All
 * functions need the transaction's counters. */
#ifndef DFS_GATEWAY_FS_STORE_DEFERRED_H
#define DFS_GATEWAY_FS_STORE_DEFERRED_H

#include "gateway/fs/store/txn.h"

/* Counts the bytes of a new deferred extent, and queues the content with its first ones.  The caller has the inode saved. */
int fs_deferred_add(struct fs_txn *t, struct fs_node *n, uint32_t bytes);
/* The reverse, for bytes that were drained, replaced or deleted. */
void fs_deferred_subtract(struct fs_txn *t, Fs__InodeRow *row, uint64_t bytes);
/* Tells the queue that a content has entered the trash.  `g` is of the kind CONTENT. */
int fs_deferred_note_trash(struct fs_txn *t, const struct fs_garbage *g);
/* Has the gateway begin a pass over the queue, if that has at least so many bytes. */
void fs_deferred_wake_drain(const struct fs_txn *t, uint64_t least_bytes);

#endif
