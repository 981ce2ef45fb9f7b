/* Takes a request from the HTTP server to its handler.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_DISPATCH_H
#define DFS_GATEWAY_S3_DISPATCH_H

#include "net/http/http_server.h"

/* Sets the handler, the format of errors and the limits of an HTTP server whose `arg` is the struct s3_gateway. */
void s3_dispatch_configure(struct http_server_options *o);

#endif
