/* The entry point of GET and HEAD requests for a file, which volume/routes.c calls. */
#ifndef DFS_VOLUME_READ_HANDLERS_READ_H
#define DFS_VOLUME_READ_HANDLERS_READ_H

#include "volume/http/handlers.h"

/* Responds to a read of the file at `path`, which is percent-decoded.  Call it on the request's event loop. */
void vs_read_request(struct http_req *r, struct bytes path);
/* Creates the state that an event loop needs for reads.  Call it on the loop's thread.  Returns 0 or DFS_ENOMEM. */
int vs_read_loop_init(struct vs_loop *l);
/* Rejects the reads that still wait for a replica that is known to be current.  Call it after the loop has ended. */
void vs_read_loop_stop(struct vs_loop *l);
/* Frees what the loop keeps between reads.  Call it after the loop has ended. */
void vs_read_loop_release(struct vs_loop *l);

#endif
