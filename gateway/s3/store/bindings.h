/* What the holder of a bucket does about its binding to files, whose calls another service runs (gateway/fs/objects/DESIGN.md).
 * The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_S3_STORE_BINDINGS_H
#define DFS_GATEWAY_S3_STORE_BINDINGS_H

#include "gateway/s3/store/txn.h"

/* The version of a map that has had a binding. */
#define BINDING_MAP_VERSION 3u

/* Rejects a bucket that has both a binding and a setting that does not apply to files. */
int binding_check_settings(struct s3_txn *t, const S3__Bucket *bucket);
/* Gives a new binding its time, and a repeated one what the present one says about ACLs. */
void binding_complete(const struct s3_txn *t, S3__Binding *wanted);
/* Rejects a binding for the transaction's bucket if it is invalid, or would replace another one than the call names. */
int binding_check_change(struct s3_txn *t, const S3__BindBucket *bind);
/* Rejects a call about the objects or the trash of the transaction's bucket if that has a binding. */
int binding_check_call(struct s3_txn *t, const S3__Call *call);
/* Stores the bucket under that key if release 0.7.0 has left its settings of access without a date (binding_rules.h). */
int binding_date_settings(struct s3_txn *t, struct bytes row, S3__Bucket *bucket);

/* The call of net/pb/s3.proto. */
int s3_serve_list_bindings(struct s3_txn *t, const S3__Call *call);

#endif
