/* Applies a change that a mount has confirmed already.  If it is late, and another client has been there, it destroys nothing of
 * that client, and keeps its own data where it can.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_BUFFERED_CALLS_H
#define DFS_GATEWAY_FS_STORE_BUFFERED_CALLS_H

#include "gateway/fs/store/txn.h"

/* t->call is a well-formed call of a Batch, whose index is t->result.applied.  A conflict is no error, but is added to the result.
 * EINVAL also if the call is about another subvolume than that of its client. */
int fs_apply_buffered_call(struct fs_txn *t);
/* Serves a Commit that is not in a Batch, also one with a Diversion.  EPERM: it has one, but is a command or has a key that
 * squashes. */
int fs_serve_or_divert_commit(struct fs_txn *t);

#endif
