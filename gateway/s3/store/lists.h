/* Lists the objects, versions or open uploads of the bucket that s3_txn_enter() has selected. */
#ifndef DFS_GATEWAY_S3_STORE_LISTS_H
#define DFS_GATEWAY_S3_STORE_LISTS_H

#include "gateway/s3/store/txn.h"

/* The call of net/pb/s3.proto. */
int s3_serve_list(struct s3_txn *t, const S3__Call *call);

#endif
