/* An HTTP/1.1 client on one loop: keep-alive connections per address, a timeout per call, bounded.
 *
 * Used for replica writes, chunk manifests, proxied reads, the tools and the benchmark.  It connects only where its caller
 * says, and callers never take an address from a request.  All functions belong to the loop's thread. */
#ifndef DFS_NET_HTTP_HTTP_CLIENT_H
#define DFS_NET_HTTP_HTTP_CLIENT_H

#include <stdint.h>

#include "needle/bytes.h"
#include "net/addr.h"
#include "net/http/http_parse.h"
#include "net/sys/loop.h"

/* Large calls have a limit of their own, and leave further connections to the others, which thus never wait behind them. */
#define HTTP_LARGE_CALL_BYTES (256u * 1024u)

struct http_client;
struct http_call;
struct http_offload;

struct http_client_options {
    struct loop *loop;
    uint32_t connect_timeout_ms;   /* for each address of a name, one after the other; default 1000 */
    uint32_t max_per_address;      /* connections open to one address, and up to a quarter more beside large calls; further calls
                                      wait in line; default 64 */
    uint32_t max_waiting;          /* calls in line in all; more: DFS_EBUSY; default 65536 */
    uint32_t idle_timeout_ms;      /* of a kept connection; default 20000 */
    uint32_t read_bytes;           /* of one recv(), so of what one on_body brings; default 128 KB */
    uint32_t stall_timeout_ms;     /* the silence_ms of a call that has neither that nor a deadline; default 60000, 0 = never.
                                      Time in line does not count */
};
void http_client_options_init(struct http_client_options *o);
/* On the loop's thread, or before it runs. */
int http_client_new(const struct http_client_options *o, struct http_client **out);
/* Cancels all calls (their on_done gets DFS_ECANCELLED) and refuses those that come after.  On the loop's thread or after it has
 * ended, never inside a callback of this client. */
void http_client_stop(struct http_client *c);
/* The same, and frees. */
void http_client_free(struct http_client *c);

/* Since the start; for tests and metrics.  Loop thread. */
struct http_client_stats {
    uint64_t calls, connects, reused, retries, waits; /* waits: for a Retry-After */
    uint32_t open;    /* connections now */
    uint32_t waiting; /* calls in line now */
};
struct http_client_stats http_client_stats(const struct http_client *c);

struct http_call_ops {
    /* The head of the answer is here; may be NULL.  Views valid until it returns. */
    void (*on_head)(void *arg, struct http_call *call, const struct http_head *head);
    /* Body bytes, views valid until return; may be NULL (dropped).  DFS_EAGAIN: all of `in` was taken, but stop reading until
     * http_call_resume().  Other negative: the call fails with it. */
    int (*on_body)(void *arg, struct http_call *call, struct bytes in);
    /* Exactly once, last: rc 0 and the status, or DFS_E* (DFS_ETIMEOUT, DFS_ECLOSED, DFS_EUNAVAILABLE could not connect,
     * DFS_EPROTO, DFS_ECANCELLED) and status 0 or what had come.  The call is freed after it returns. */
    void (*on_done)(void *arg, struct http_call *call, int rc, int status);
};

struct http_call_request {
    const struct addr *addr;        /* copied; numeric, or resolved before: addr_look_up(), http_client_set_address() */
    enum http_method method;
    struct bytes target;            /* path and query, already encoded; copied */
    struct bytes headers;           /* raw "Name: value\r\n" lines; copied.  Host and Content-Length are set by the client */
    const char *tenant;             /* net/load/tenant.h; copied.  NULL, or a name that no gateway has, is not sent */
    const struct bytes *body;       /* pieces: the array is copied, the bytes are borrowed until on_done */
    uint32_t body_count;
    /* A piece without memory (p == NULL, n > 0) is asked for as it is sent: *out are the next bytes from `off` on in that piece,
     * valid until the next call.  DFS_EAGAIN: nothing yet; http_call_send_on() follows.  NULL when there is no such piece.  Calls
     * nothing here. */
    int (*more)(void *arg, struct http_call *call, uint64_t off, struct bytes *out);
    /* May be NULL.  Offers memory at *p for the next bytes of the response, headers included, and returns its size, or 0 for none.
     * What on_body gets then lies in that memory, unless an incomplete head or a pause has delayed it. */
    size_t (*room)(void *arg, void **p);
    /* May be NULL.  Called a few times a second while a call is slow but not silent, with the time that this accounts for.  It must
     * not end the call. */
    void (*on_progress)(void *arg, uint32_t spent_ms);
    /* May be NULL.  Called for each interim response that asks_progress brings.  It must not end the call. */
    void (*on_interim)(void *arg);
    /* The call ends with DFS_ETIMEOUT after so long without progress (http_client_silence.c); 0 = none.  Any call that moves data
     * uses this.  A deadline is for a peer that is not trusted, or a result that is of no use later. */
    uint32_t silence_ms;
    uint32_t deadline_ms;           /* whole call, waiting in line included; 0 = none */
    bool asks_progress;             /* a dfs server is to send interim responses while the request makes progress */
    bool is_urgent;                 /* it goes before the others in line, and they leave one connection to such calls */
    bool is_query;                  /* it may run after later calls, so its connection can outlast a timeout; HEAD implies it */
    bool has_large_response;        /* HTTP_LARGE_CALL_BYTES or more are expected */
    bool body_is_form;              /* one piece in memory, with parameters: the proof of the cluster key covers it */
    bool is_submit;                 /* an upload without an id: its token is the one of net/submit.h */
    bool may_be_plain;              /* the cluster key need not encrypt it (net/tls/encryption.h) */
    bool fresh_connection;          /* do not reuse a kept one */
    bool multiplex;                 /* the response is small: if the request is too, it may share a connection (net/mux.h) */
    bool patient;                   /* an answer 429 or 503 that says Retry-After is not told: the call is made again when it says,
                                       as far as its timeout allows, 8 times at most */
    struct http_offload *offload;   /* not NULL: a worker loop carries the call, which has no deadline (http_workers.h) */
    const struct http_call_ops *ops;
    void *arg;
};

/* Starts a call.  DFS_EINVAL: method, target or headers that would break the request's framing; DFS_ENOTFOUND: host neither
 * numeric nor resolved; DFS_EBUSY: too many calls in line; DFS_ECANCELLED: the client is being freed; DFS_ENOMEM.
 *
 * A call without a body, or any GET/HEAD, is tried once more on a fresh connection when a kept one turns out to be closed
 * before any answer byte; so is a call whose request could not have been processed, because not all of it had been sent.
 * Others fail with DFS_ECLOSED.  Any call is repeated after a challenge to its proof of the cluster key (net/auth/proof.h).
 *
 * 0: on_done will be called later, never inside http_call_start.  Negative: not started, nothing will be called. */
int http_call_start(struct http_client *c, const struct http_call_request *req, struct http_call **out);
void http_call_resume(struct http_call *call);
/* How often a patient call was sent again after a Retry-After.  Valid until its done() returns. */
uint32_t http_call_waits(const struct http_call *call);
/* There is more of the body.  Never calls back but `more`. */
void http_call_send_on(struct http_call *call);
/* Another deadline, ms from now; 0 = none. */
void http_call_set_deadline(struct http_call *call, uint32_t ms);
/* Another silence_ms, which counts from now; 0 = none. */
void http_call_set_silence(struct http_call *call, uint32_t ms);
/* The loop's time of the call's last progress or excused silence; 0 if there was none. */
uint64_t http_call_heard_ms(const struct http_call *call);
/* The longest time that the call has gone without progress before it made some.  Valid until its done() returns. */
uint32_t http_call_longest_silence_ms(const struct http_call *call);
/* on_done is called with DFS_ECANCELLED before this returns; the connection is closed.  Also allowed inside on_head and
 * on_body. */
void http_call_cancel(struct http_call *call);

/* Makes new connections to `name` go to the addresses in `numeric`, a copy of it after addr_look_up().  DFS_EINVAL: `numeric` is
 * not numeric, or its port is 0; DFS_EBUSY; DFS_ENOMEM. */
int http_client_set_address(struct http_client *c, const struct addr *name, const struct addr *numeric);
/* The address to which the next connection to `name` goes first.  DFS_ENOTFOUND: it is not resolved; DFS_EBUSY; DFS_ENOMEM. */
int http_client_socket_of(struct http_client *c, const struct addr *name, union addr_socket *out);
/* Whether the last attempt to connect to `name` has failed, or is still in progress.  Loop thread. */
bool http_client_is_unreached(struct http_client *c, const struct addr *name);

#endif
