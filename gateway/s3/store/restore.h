/* The holder's side of `dfs restore` for objects. */
#ifndef DFS_GATEWAY_S3_STORE_RESTORE_H
#define DFS_GATEWAY_S3_STORE_RESTORE_H

#include "gateway/s3/store/txn.h"

/* The call of net/pb/s3.proto. */
int s3_serve_restore_object(struct s3_txn *t, const S3__Call *call);

#endif
