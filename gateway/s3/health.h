/* The routes of the S3 port that load balancers and container runtimes probe.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_HEALTH_H
#define DFS_GATEWAY_S3_HEALTH_H

#include "net/http/http_server.h"

/* Responds and returns true if the request is such a probe.  The `arg` of its server is the struct s3_gateway. */
bool s3_serve_health(struct http_req *req);

#endif
