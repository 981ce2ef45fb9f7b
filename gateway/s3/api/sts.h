/* The Security Token Service, which is served at `POST /`.  It follows the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_API_STS_H
#define DFS_GATEWAY_S3_API_STS_H

#include "gateway/s3/base/request.h"

/* For a request that names no bucket: the operation if it is meant for STS, and otherwise NULL.  Does not respond. */
const struct s3_operation *s3_sts_operation(const struct s3_request *r);

#endif
