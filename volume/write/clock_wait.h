/* Holds a client's write or delete of a blob while a jump ahead of this machine's clock awaits the masters' vote
 * (net/clock/CLOCKS.md).  By the earlier time it might lose its TTL and undo, and the later time would spread to all
 * volumes even if it is outvoted.  The request's loop. */
#ifndef DFS_VOLUME_WRITE_CLOCK_WAIT_H
#define DFS_VOLUME_WRITE_CLOCK_WAIT_H

#include "net/http/http_server.h"

/* Returns 0 if the request need not wait.  DFS_EAGAIN: it is held for a few seconds at most, and then go_on is called,
 * unless its client has left or the server is stopping.  DFS_ENOMEM, after responding. */
int clock_wait_start(struct http_req *r, uint32_t volume_id, void (*go_on)(struct http_req *r));

#endif
