/* The first partition's records of the access that declarations give.  gateway/s3/provision/DESIGN.md has the rules. */
#ifndef DFS_GATEWAY_S3_STORE_DECLARED_H
#define DFS_GATEWAY_S3_STORE_DECLARED_H

#include "gateway/s3/store/txn.h"

/* These two reject a change that the next start of a gateway would revert.  `bucket` is a name. */
int declared_check_removal(struct s3_txn *t, const S3__AccessKey *key);
int declared_check_lowering(struct s3_txn *t, const S3__AccessKey *key, struct bytes bucket, S3__Right right);

/* The calls of net/pb/s3.proto. */
int s3_serve_list_declared(struct s3_txn *t, const S3__Call *call);
int s3_serve_put_declared(struct s3_txn *t, const S3__Call *call);
int s3_serve_withdraw(struct s3_txn *t, const S3__Call *call);

#endif
