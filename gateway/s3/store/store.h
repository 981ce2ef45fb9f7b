/* The holder's side of S3: runs the calls of net/pb/s3.proto as transactions on a partition.  DESIGN.md has the rows. */
#ifndef DFS_GATEWAY_S3_STORE_STORE_H
#define DFS_GATEWAY_S3_STORE_STORE_H

#include "gateway/s3/base/gateway.h"

/* For partitions_options.service.  Its `arg` is the struct s3_gateway. */
extern const struct partition_service s3_store_service;

#endif
