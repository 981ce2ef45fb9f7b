/* Lists the objects, versions or open uploads of the bucket that s3_txn_enter() has selected. */
#ifndef DFS_GATEWAY_S3_STORE_LISTS_H
#define DFS_GATEWAY_S3_STORE_LISTS_H

#include "gateway/s3/store/txn.h"

/* The call of net/pb/s3.proto. */
int s3_serve_list(struct s3_txn *t, const S3__Call *call);
/* The common prefix that stands for `key` in a list, as a view of it, or nothing.  The key begins with the list's prefix.  Pure. */
struct bytes common_prefix_of(struct bytes key, size_t prefix_bytes, struct bytes delimiter);

#endif
