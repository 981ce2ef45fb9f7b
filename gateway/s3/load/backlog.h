/* Holds new requests back while their loop is short of CPU.  The loop then completes what it has begun, and renews
 * its leases in time.  Buckets take turns, and a request whose client times out has cost only its authentication.
 * These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_LOAD_BACKLOG_H
#define DFS_GATEWAY_S3_LOAD_BACKLOG_H

#include "gateway/s3/base/request.h"

/* DFS_ENOMEM. */
int s3_backlog_new(struct loop *loop, struct s3_backlog **out);
/* After all requests have ended.  NULL is allowed. */
void s3_backlog_free(struct s3_backlog *b);
/* Continues with `next` when the loop has time for the request, which is usually before this returns. */
void s3_await_cpu(struct s3_request *r, s3_step *next);

#endif
