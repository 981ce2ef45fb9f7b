/* Holds a client's write or delete of a blob after this machine's clock has jumped ahead, until the master servers have voted on
 * whether the jump is right (net/clock/CLOCKS.md). Until then no timestamp is safe. With the time before the jump, the blob's TTL,
 * or the period in which a delete can be undone, might end too soon. The time after the jump would spread to the timestamps of all
 * volumes even if it is outvoted. The code runs on the request's event loop. */
#ifndef DFS_VOLUME_WRITE_CLOCK_WAIT_H
#define DFS_VOLUME_WRITE_CLOCK_WAIT_H

#include "net/http/http_server.h"

/* Returns 0 if the request need not wait. Returns DFS_EAGAIN if the request is held: go_on() is then called within a few seconds,
 * unless the client has left or the server is stopping. Returns DFS_ENOMEM after responding with an error. */
int clock_wait_start(struct http_req *r, uint32_t volume_id, void (*go_on)(struct http_req *r));

#endif
