/* Worker loops that carry the large calls of HTTP clients on other loops, so that one mount or one disk can use several cores.
 *
 * An offloaded call belongs to its client like any other: it is started and cancelled on the client's loop, and all its usual
 * callbacks run there.  A worker has the connection, and so does the system calls, TLS, and the two functions of struct
 * http_offload.  It touches no other state of the caller.  on_head, on_body and on_done are called together when the call has
 * ended.
 *
 * A cancel waits until the worker has let go of the call, which takes one step of that loop at most.  So borrowed memory may be
 * freed at once, and nothing more is sent.  A worker waits for nobody. */
#ifndef DFS_NET_HTTP_HTTP_WORKERS_H
#define DFS_NET_HTTP_HTTP_WORKERS_H

#include "net/http/http_client.h"

#define HTTP_WORKERS_MAX   64u
/* A call that moves less costs little more than the two wake-ups that it would need. */
#define HTTP_OFFLOAD_BYTES (128u << 10)

struct http_workers;

/* What a worker does for a call.  The caller keeps this until on_done.  Until then it must not change what the functions read, nor
 * touch what they write.  The call has no streamed body and no on_interim, and cannot be paused. */
struct http_offload {
    /* Receives the body of a 2xx response; a longer one fails the call with DFS_ECORRUPT.  Of any other response, or if this is
     * NULL, on_body gets only the first KiB. */
    char *buffer;
    size_t buffer_bytes;
    /* May be NULL.  Runs before the request is sent, and may fill the bytes of its body.  An error is that of the call. */
    int (*prepare)(struct http_offload *o);
    /* May be NULL.  Runs when `buffer` has a complete body of so many bytes, whose headers the caller has not judged yet. */
    void (*examine)(struct http_offload *o, size_t bytes);
};

/* Starts `count` threads, up to HTTP_WORKERS_MAX, which are called NAME-1 and so on.  Each has at most so many connections to an
 * address.  With a count of 1, *out is NULL, because the clients' own loop is then the one.  DFS_ENOMEM, DFS_ENOTHREAD, or an error
 * of loop_new(). */
int http_workers_new(const char *name, uint32_t count, uint32_t connections_per_address, struct http_workers **out);
/* Ends the threads and their calls.  The clients' loops must still exist, but not run, and no client may start a call afterwards.
 * NULL is allowed. */
void http_workers_free(struct http_workers *all);

/* Lets a client that is not foreign use these workers, or with NULL none.  Before its first large call; its loop. */
void http_client_set_workers(struct http_client *c, struct http_workers *all);
/* NULL: it has none. */
struct http_workers *http_client_workers(const struct http_client *c);
/* Whether a call that moves so many bytes should have an `offload`.  Otherwise it must not.  `c` may be NULL. */
bool http_client_offloads(const struct http_client *c, uint64_t bytes);

#endif
