/* The entry points of uploads and deletes.  Each responds to its request, on the loop of that request.  `path` is
 * percent-decoded. */
#ifndef DFS_VOLUME_WRITE_HANDLERS_WRITE_H
#define DFS_VOLUME_WRITE_HANDLERS_WRITE_H

#include "volume/http/handlers.h"

/* Stores the body of a POST or PUT. */
void vs_write_request(struct http_req *r, struct bytes path);
/* Stores an upload that names no file id: the server gets an id, and names it in the response. */
void vs_submit_request(struct http_req *r);
/* Deletes one file. */
void vs_delete_request(struct http_req *r, struct bytes path);
/* Deletes the files that a request to /delete lists. */
void vs_batch_delete_request(struct http_req *r);

#endif
