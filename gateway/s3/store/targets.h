/* The calls on the targets of events, which the first partition stores. */
#ifndef DFS_GATEWAY_S3_STORE_TARGETS_H
#define DFS_GATEWAY_S3_STORE_TARGETS_H

#include "gateway/s3/store/txn.h"

/* The calls of net/pb/s3.proto with these names. */
int s3_serve_put_target(struct s3_txn *t, const S3__Call *call);
int s3_serve_get_target(struct s3_txn *t, const S3__Call *call);
int s3_serve_remove_target(struct s3_txn *t, const S3__Call *call);
int s3_serve_resume_target(struct s3_txn *t, const S3__Call *call);
int s3_serve_list_targets(struct s3_txn *t, const S3__Call *call);

#endif
