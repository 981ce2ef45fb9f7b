/* How long a server has kept its client waiting.  The time that the client took to send its request does not count, so a slow or
 * hostile client cannot make the server seem slow.  Runs on the request's loop, until on_close() returns. */
#ifndef DFS_NET_HTTP_HTTP_WAIT_H
#define DFS_NET_HTTP_HTTP_WAIT_H

#include <stdint.h>

struct http_req;

/* The time since the server last read a part of the request. */
uint64_t http_req_waited_ms(const struct http_req *r);
/* For on_close(): whether the whole request has arrived, and it ends without a response. */
bool http_req_is_abandoned(const struct http_req *r);

#endif
