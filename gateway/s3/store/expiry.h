/* Applies the lifecycle rules of a partition's buckets, once a day. */
#ifndef DFS_GATEWAY_S3_STORE_EXPIRY_H
#define DFS_GATEWAY_S3_STORE_EXPIRY_H

#include "gateway/s3/store/sweep.h"

/* A job of the sweep. */
int expiry_step(struct s3_txn *t, struct sweep_step *step);

#endif
