/* Holds a client's write or delete of a blob while a forward jump of this machine's clock awaits the masters' vote
 * (net/clock/CLOCKS.md).  Neither time is safe until then.  With the earlier time, the blob's TTL or its time for undo might end
 * too soon.  The later time would spread to all volumes even if it is outvoted.  Runs on the request's loop. */
#ifndef DFS_VOLUME_WRITE_CLOCK_WAIT_H
#define DFS_VOLUME_WRITE_CLOCK_WAIT_H

#include "net/http/http_server.h"

/* Returns 0 if the request need not wait.  DFS_EAGAIN: it is held for a few seconds at most, and then go_on is called,
 * unless its client has left or the server is stopping.  DFS_ENOMEM, after responding. */
int clock_wait_start(struct http_req *r, uint32_t volume_id, void (*go_on)(struct http_req *r));

#endif
