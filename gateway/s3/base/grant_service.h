/* Lets a gateway or a command open grants for the chunks of objects. */
#ifndef DFS_GATEWAY_S3_BASE_GRANT_SERVICE_H
#define DFS_GATEWAY_S3_BASE_GRANT_SERVICE_H

#include "gateway/service/grant_pool.h"

/* For grant_pool_init(), whose `arg` is then the same as its `partitions`. */
extern const struct grant_service s3_grant_service;

#endif
