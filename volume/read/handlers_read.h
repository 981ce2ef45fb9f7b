/* The entry point of GET and HEAD requests for a file, which volume/routes.c calls. */
#ifndef DFS_VOLUME_READ_HANDLERS_READ_H
#define DFS_VOLUME_READ_HANDLERS_READ_H

#include "volume/http/handlers.h"

/* Responds to a read of the file at `path`, which has no escapes.  On the request's loop. */
void vs_read_request(struct http_req *r, struct bytes path);
/* Creates what the loop needs for reads.  On its thread.  DFS_ENOMEM. */
int vs_read_loop_init(struct vs_loop *l);
/* Ends the reads that wait for a leader.  After the loop has ended. */
void vs_read_loop_stop(struct vs_loop *l);
/* Frees what the loop keeps between reads.  After the loop has ended. */
void vs_read_loop_release(struct vs_loop *l);

#endif
