/* The routes of the S3 port that load balancers and container runtimes probe.  The main loop, unless a function says otherwise. */
#ifndef DFS_GATEWAY_S3_HEALTH_H
#define DFS_GATEWAY_S3_HEALTH_H

#include "gateway/s3/base/gateway.h"
#include "net/http/http_server.h"

/* DFS_ENOMEM. */
int s3_health_new(struct s3_gateway *g, struct s3_health **out);
/* Before the partitions are freed.  NULL is allowed. */
void s3_health_free(struct s3_health *h);
/* Between these two calls, the gateway is ready as long as it reaches the first partition, which has the keys, is not excluded, and
 * does not fail most requests by a fault of its own. */
void s3_health_start(struct s3_health *h);
void s3_health_stop(struct s3_health *h);
/* Any thread. */
bool s3_is_ready(struct s3_health *h);

/* Responds and returns true if the request is such a probe.  Its host must name no bucket, and the `arg` of its server is the
 * main struct s3_gateway.  Any loop. */
bool s3_serve_health(struct http_req *req);

#endif
