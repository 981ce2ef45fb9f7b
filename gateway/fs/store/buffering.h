/* Decides whether a mount may buffer changes: opens and ends its periods in its row, makes its leases exclusive, gives it the ids
 * of new inodes, and keeps room for its backlog within the quotas.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_BUFFERING_H
#define DFS_GATEWAY_FS_STORE_BUFFERING_H

#include "gateway/fs/store/quotas.h"

#define FS_BUFFERING_MARGIN_BYTES (64u << 20) /* closer to a quota, no mount buffers; the same holds for the limit of metadata */
#define FS_BUFFERING_MARGIN_FILES (UINT64_C(2) * FS_BACKLOG_CHANGES_MAX)

/* For a change of the tree that has succeeded so far: opens or ends the period that the call names, and writes the client's row. */
int fs_buffering_update_row(struct fs_txn *t);
/* For a read whose result has a lease on this directory: makes that exclusive if the call may have it.  FS_LEASED. */
int fs_buffering_claim_directory(struct fs_txn *t, const struct fs_node *directory);
/* For any result with a feed: grants the exclusive leases of a change, and recalls a period that may not go on. */
int fs_buffering_respond(struct fs_txn *t);

/* Takes an id from the ranges of the call's client, together with all before it.  EINVAL: it is in none. */
int fs_buffering_take_id(struct fs_txn *t, uint64_t id);
/* For a transaction that stays within the quotas of the account: whether it leaves the room that backlogs may need.  FS_LEASED
 * while their periods are recalled.  EDQUOT once those have lapsed. */
int fs_buffering_check_account(struct fs_txn *t, const struct fs_account *a);
/* For the sweep: notes in the row of that client that its period has lapsed, so that no later holder waits for it again. */
int fs_buffering_store_lapse(struct fs_txn *t, uint64_t client, struct bytes value);

#endif
