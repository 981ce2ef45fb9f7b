/* Runs the buffered changes of a mount in one transaction.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_BATCH_H
#define DFS_GATEWAY_FS_STORE_BATCH_H

#include "gateway/fs/store/txn.h"

/* The call of net/pb/fs.proto.  It applies at most t->batch.limit calls, unless that is 0. */
int fs_serve_batch(struct fs_txn *t);
/* For a transaction that has ended with `rc`.  A call cannot be taken back alone, so one that is rejected after others makes the
 * transaction begin again without it.  Returns the limit for that attempt, or 0 if `rc` stands. */
uint32_t fs_batch_next_limit(const struct fs_txn *t, int rc);
/* For a batch that has succeeded: counts its calls, and what it has stored after the recall of its period. */
void fs_batch_note_success(const struct fs_txn *t);

#endif
