/* The holder's side of `dfs undo`, `dfs purge`, and the trash in the web UI.  A call does one transaction's worth of work, and
 * returns the position at which the next one continues. */
#ifndef DFS_GATEWAY_S3_STORE_UNDO_H
#define DFS_GATEWAY_S3_STORE_UNDO_H

#include "gateway/s3/store/txn.h"

/* The calls of net/pb/s3.proto.  The bucket of a purge or of a dry undo may be a deleted one. */
int s3_serve_undo(struct s3_txn *t, const S3__Call *call);
int s3_serve_purge(struct s3_txn *t, const S3__Call *call);
int s3_serve_list_trash(struct s3_txn *t, const S3__Call *call);
/* It also sets `existed` if the row replaces a null version. */
int s3_serve_restore_trash(struct s3_txn *t, const S3__Call *call);

#endif
