/* The web UI on the S3 port.  It is one constant document, whose script is an ordinary S3 client.  Any loop. */
#ifndef DFS_GATEWAY_S3_UI_UI_H
#define DFS_GATEWAY_S3_UI_UI_H

#include "net/http/http_server.h"

#define S3_UI_PATH "/-/ui/"

/* Responds and returns true if the request is for the page, or is a browser's visit to "/".  Its host must name no bucket. */
bool s3_serve_ui(struct http_req *req);

#endif
