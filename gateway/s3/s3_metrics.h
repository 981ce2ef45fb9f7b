/* The metrics and the access log of the S3 gateway.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_S3_METRICS_H
#define DFS_GATEWAY_S3_S3_METRICS_H

#include "gateway/s3/base/request.h"

/* Counts and logs a request that has ended, before its cleanups run.  Its operation may be NULL. */
void s3_metrics_record(struct s3_request *r);

#endif
