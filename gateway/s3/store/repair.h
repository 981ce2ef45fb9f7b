/* The holder's side of `dfs s3 check -repair`. */
#ifndef DFS_GATEWAY_S3_STORE_REPAIR_H
#define DFS_GATEWAY_S3_STORE_REPAIR_H

#include "gateway/s3/store/txn.h"

/* The call of net/pb/s3.proto.  S3_OPERATION_ABORTED: a body's references have changed since the check. */
int s3_serve_repair(struct s3_txn *t, const S3__Call *call);

#endif
