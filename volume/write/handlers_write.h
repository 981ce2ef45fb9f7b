/* The entry points of uploads and deletes.  Each responds to its request, on the loop of that request.  `path` has no escapes. */
#ifndef DFS_VOLUME_WRITE_HANDLERS_WRITE_H
#define DFS_VOLUME_WRITE_HANDLERS_WRITE_H

#include "volume/http/handlers.h"

/* Stores the body of a POST or PUT. */
void vs_write_request(struct http_req *r, struct bytes path);
/* The same for an upload without an id: the server gets one, and names it in the response. */
void vs_submit_request(struct http_req *r);
/* Deletes one file. */
void vs_delete_request(struct http_req *r, struct bytes path);
/* Deletes the files that a request to /delete lists. */
void vs_batch_delete_request(struct http_req *r);

#endif
