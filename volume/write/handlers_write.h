/* The entry points of uploads and deletes.  Each responds to its request, on the loop of that request.  `path` has no escapes. */
#ifndef DFS_VOLUME_WRITE_HANDLERS_WRITE_H
#define DFS_VOLUME_WRITE_HANDLERS_WRITE_H

#include "volume/http/handlers.h"

void vs_write_request(struct http_req *r, struct bytes path);
void vs_delete_request(struct http_req *r, struct bytes path);
/* /delete, with a list of file ids. */
void vs_batch_delete_request(struct http_req *r);

#endif
