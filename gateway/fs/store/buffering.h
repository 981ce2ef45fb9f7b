/* Decides whether a mount may buffer changes: opens and ends its periods in its row, makes its leases exclusive, and gives it the
 * ids of new inodes.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_BUFFERING_H
#define DFS_GATEWAY_FS_STORE_BUFFERING_H

#include "gateway/fs/store/txn.h"

/* For a change of the tree that has succeeded so far: opens or ends the period that the call names, and writes the client's row. */
int fs_buffering_update_row(struct fs_txn *t);
/* For a read whose result has a lease on this directory: makes that exclusive if the call may have it.  FS_LEASED. */
int fs_buffering_claim_directory(struct fs_txn *t, const struct fs_node *directory);
/* For any result with a feed: grants the exclusive leases of a change, and recalls a period that may not go on. */
int fs_buffering_respond(struct fs_txn *t);

/* Takes an id from the ranges of the call's client, together with all before it.  EINVAL: it is in none. */
int fs_buffering_take_id(struct fs_txn *t, uint64_t id);

#endif
