/* The first partition's list of buckets. */
#ifndef DFS_GATEWAY_S3_STORE_ENTRIES_H
#define DFS_GATEWAY_S3_STORE_ENTRIES_H

#include "gateway/s3/store/txn.h"

/* Restores the entry that was last removed under this name, with the next generation and with the rights of the keys that still
 * exist.  A create_bucket call with the result then restores the bucket.  S3_BUCKET_ALREADY_EXISTS, S3_NO_SUCH_BUCKET,
 * S3_TOO_MANY_BUCKETS. */
int entry_restore(struct s3_txn *t, const char *name, S3__BucketEntry **out);

/* The calls of net/pb/s3.proto. */
int s3_serve_get_entry(struct s3_txn *t, const S3__Call *call);
int s3_serve_add_entry(struct s3_txn *t, const S3__Call *call);
int s3_serve_remove_entry(struct s3_txn *t, const S3__Call *call);
int s3_serve_list_buckets(struct s3_txn *t, const S3__Call *call);

#endif
