/* A bucket's row in its own partition.  These functions work on the id that s3_txn_enter() has selected. */
#ifndef DFS_GATEWAY_S3_STORE_BUCKETS_H
#define DFS_GATEWAY_S3_STORE_BUCKETS_H

#include "gateway/s3/store/txn.h"

/* Sets *out to the bucket as it was when it was deleted, or to NULL. */
int bucket_find_deleted(struct s3_txn *t, S3__Bucket **out);
/* Calls visit() with the rows of that type for one page of the ids above `after`, and sets the result's is_truncated.  The
 * result's id is that of the row.  It needs no selected bucket. */
int bucket_visit_page(struct s3_txn *t, enum row_type type, uint64_t after, int (*visit)(struct s3_txn *t, struct bytes value));

/* The calls of net/pb/s3.proto. */
int s3_serve_create_bucket(struct s3_txn *t, const S3__Call *call);
int s3_serve_get_bucket(struct s3_txn *t, const S3__Call *call);
int s3_serve_get_deleted_bucket(struct s3_txn *t, const S3__Call *call);
int s3_serve_get_usage(struct s3_txn *t, const S3__Call *call);
int s3_serve_list_usage(struct s3_txn *t, const S3__Call *call);
int s3_serve_set_bucket(struct s3_txn *t, const S3__Call *call);
int s3_serve_set_deleted_access(struct s3_txn *t, const S3__Call *call);
int s3_serve_set_bucket_limit(struct s3_txn *t, const S3__Call *call);
int s3_serve_bind_bucket(struct s3_txn *t, const S3__Call *call);
int s3_serve_delete_bucket(struct s3_txn *t, const S3__Call *call);

#endif
