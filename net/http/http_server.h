/* The one HTTP/1.1 server: keep-alive, pipelining, chunked bodies, 100-continue, bounded everywhere.
 *
 * A connection lives on one loop.  It reads with its own recv() into a buffer of the loop's pool, parses in place, and
 * hands a request to the handler:
 *
 *     on_request   head is complete.  Reply at once, or set up for the body, or take the request elsewhere.
 *     on_body      a run of body bytes (framing removed), any number of times.
 *     on_end       the body is complete (called at once after on_request when there is none; not after a reply).
 *     on_close     last call for this request, exactly once, replied or not: free what hangs on r->user.
 *
 * One reply for each request; then the next pipelined request is looked at.  A reply before the body has arrived closes
 * the connection after it, unless the rest of the body is small enough to skip.  A body cut short never reaches on_end.
 *
 * Work elsewhere (writer, reader pool, other servers) and waiting of any kind (a timer, a free chunk): http_req_hold()
 * before, http_req_drop() on the same loop after.  Between them the request is never freed; if the client goes away
 * r->dead is set, on_close waits for the last drop, and replies are swallowed.  Outside its handler's callbacks a
 * request that is not held may be gone when a reply, resume, ready or abort call returns.  A request whose body is
 * complete must be replied to or held when on_end returns: else it is answered with 500.
 *
 * All functions here belong to the connection's loop thread. */
#ifndef DFS_NET_HTTP_HTTP_SERVER_H
#define DFS_NET_HTTP_HTTP_SERVER_H

#include <stdint.h>
#include <sys/socket.h>

#include "needle/bytes.h"
#include "net/http/http_parse.h"
#include "net/sys/loop.h"
#include "net/tls/tls.h"

struct http_server;
struct http_conn;
struct text_buffer;

struct http_req;

/* Memory of the handler's own for the bytes of a body, so that they need not be copied out of the loop's.  Only for bodies that
 * are not chunked, and never instead of on_body: what does not fit comes there. */
struct http_direct {
    /* Where the next bytes may be received, in *p, and how many; 0: on_body is to get them.  Used at once, or not at all. */
    size_t (*room)(struct http_req *r, void **p);
    /* n > 0 bytes came in there.  How many of them, from the front, were taken; the rest is given to on_body. */
    size_t (*filled)(struct http_req *r, size_t n);
};

struct http_req {
    struct http_head head; /* views valid until on_close returns */
    struct http_server *server;
    struct http_conn *conn;
    struct loop *loop;
    void *user;          /* the handler's */
    void *notes;         /* the handler's, too: what it keeps for its log */
    const struct http_direct *direct; /* the handler's; NULL: the body comes by on_body alone */
    void *server_arg;    /* options.arg */
    /* For a handler that waits for something: the client has sent its last byte.  Most clients have gone then, some still read.  It
     * must not reply or end the request. */
    void (*client_ended)(struct http_req *r);
    void *client_ended_arg;
    uint64_t start_ns;   /* clock_mono_ns() at the first byte of the head */
    uint64_t body_bytes; /* received so far */
    bool dead;           /* client is gone: finish quietly */
    bool replied;        /* http_reply_* finished (perhaps not yet sent) */
    bool cors;           /* set by the handler before it replies: pages of any origin may read the answer */
    const struct text_buffer *header_lines; /* set by the handler, or NULL: each reply has them, as they are by then */
    bool drops_headers;  /* set by the handler: headers that it adds after the reply has begun to leave are ignored */
    bool is_authorized;  /* set by the handler, for options.unauthorized_bytes_max: the client has the right to this request */
    uint64_t handler_bytes; /* set by the handler, for the same: the memory that it holds for the request */
    int status;          /* of the reply, for counters */
    uint64_t sent_bytes;
};

struct http_handler {
    void (*on_request)(struct http_req *r);
    /* 0: all of `in` was taken.  DFS_EAGAIN: *taken bytes were, stop reading until http_req_resume().  Any other
     * negative value: the handler has replied (or wants the connection closed); the rest of the body is not wanted. */
    int (*on_body)(struct http_req *r, struct bytes in, size_t *taken);
    void (*on_end)(struct http_req *r);
    void (*on_close)(struct http_req *r);
};

#define HTTP_ERROR_BODY_MAX 1280u
/* The message of the 400 for a client that ends its connection before its body. */
#define HTTP_BODY_TRUNCATED "request body was truncated"

/* What the unparsed head of a request suggests about its sender's right. */
enum head_rank { HEAD_UNKNOWN, HEAD_PROMISING, HEAD_DOUBTFUL };

struct http_server_options {
    struct loop *accept_loop;
    struct loop *const *loops; /* borrowed for the server's life */
    uint32_t loop_count;
    uint32_t low_priority_loops; /* listener.h */
    struct bytes prefix;         /* listener.h */
    uint32_t connections_per_ip; /* net/ip_quota.h */
    const char *host;
    uint16_t port;
    enum tls_use tls;
    const struct http_handler *handler;
    void *arg;
    const char *server_header;  /* "dfs Volume 0.1"; borrowed */
    uint32_t max_connections;   /* more are closed after 503 with Retry-After; others get 1/16 more while one IP is over quota */
    uint32_t idle_timeout_ms;   /* between requests */
    uint32_t head_timeout_ms;   /* first byte of a head to its last */
    uint32_t body_timeout_ms;   /* without a byte of progress, reading or writing */
    uint32_t gather_local;      /* listener.h */
    uint64_t skip_body_max;     /* an unwanted rest of a body up to this is read and dropped */
    uint32_t drain_body_ms;     /* a longer rest is dropped for this long before the connection closes; 0: for 3 s or 32 MiB */
    /* Both or neither; for each loop.  The first limits the memory of connections whose current or last request is not authorized,
     * and gives them a lower priority.  The second limits that of authorized requests whose http_reply_bytes() is not sent yet.
     * Beyond a limit, the connections that have waited for the longest time are closed. */
    uint64_t unauthorized_bytes_max, unsent_bytes_max;
    /* With them, or NULL: ranks the head, of at most 4 KiB, of such a connection.  A promising request is read before the
     * others, and a doubtful one waits with the large ones.  Must be cheap. */
    enum head_rank (*rank_head)(void *arg, struct bytes head);
    bool unpaced_local;         /* listener.h */
    bool lenient_expect;        /* "100 Continue" is sent for an empty body too, and other expectations are ignored */
    bool cors;                  /* pages of any origin may read every answer, also when it comes from a cache that got it for
                                   somebody else: so it always says so */
    /* The format of error bodies, both of the server's own and of http_reply_error().  NULL: JSON.  Otherwise it writes at most
     * HTTP_ERROR_BODY_MAX bytes of type error_type and returns their number.  The message needs escaping.  Any loop's thread. */
    size_t (*format_error)(int status, struct bytes message, struct bytes request_id, char *out);
    const char *error_type;
};

/* Sane values for everything but loops, host, port, handler. */
void http_server_options_init(struct http_server_options *o);

/* Binds and listens at once, serves once the loops run.  Before the loops are started, or on the accept loop's thread.
 * Options are copied, what they point to is borrowed.  DFS_EBUSY: address in use; DFS_EDENIED; DFS_EINVAL: host does not
 * resolve; DFS_ENOMEM. */
int http_server_new(const struct http_server_options *o, struct http_server **out);
/* Stop accepting; connections close after their current request.  Accept loop's thread. */
void http_server_drain(struct http_server *s);
/* Connections still open; any thread. */
uint32_t http_server_connections(const struct http_server *s);
/* The port listened on (for port 0: the one the kernel chose); 0 once draining. */
uint16_t http_server_port(const struct http_server *s);
/* After the loops have ended, and after whatever holds requests has stopped: runs what sits in the loops' mailboxes, closes
 * what is left, frees. */
void http_server_free(struct http_server *s);

/* Totals since the start; any thread. */
struct http_server_stats {
    uint32_t connections;     /* open now */
    uint64_t requests;        /* heads that were whole and well-formed */
    uint64_t bad_requests;    /* refused by the parser, or with a broken body */
    uint64_t refused;         /* connections above max_connections */
    uint64_t evicted;         /* connections that were closed to make room */
    uint64_t timeouts;        /* slow heads, bodies and readers; not idle connections */
    uint64_t dropped_headers; /* of replies: bad name or value */
    uint64_t unanswered;      /* requests that a handler forgot: answered with 500 */
};
void http_server_stats(const struct http_server *s, struct http_server_stats *out);

/* ---- the request ---- */
void http_req_hold(struct http_req *r);
void http_req_drop(struct http_req *r);
/* Inside on_request: not a byte of the body is read, and none asked for by "100 Continue", until http_req_resume(). */
void http_req_pause(struct http_req *r);
/* Whether the client of a request that waits has gone, as far as can be told without reading: its connection is broken, or it
 * has sent its end and the body is not all here.  After a whole request its end counts as gone, too. */
bool http_req_is_lost(const struct http_req *r);
/* Reading the body goes on after http_req_pause(), or after on_body said DFS_EAGAIN. */
void http_req_resume(struct http_req *r);
/* Zeroed memory that lives until on_close has returned; NULL when out of memory.  Bounded: HTTP_REQ_ARENA_MAX in all. */
#define HTTP_REQ_ARENA_MAX (256u * 1024u)
void *http_req_alloc(struct http_req *r, size_t n);
/* What the request is called in its answer and in log lines: as its client named it (X-Amz-Request-Id), else by us.  Valid until
 * on_close returns. */
struct bytes http_req_id(struct http_req *r);
/* Inside on_request: keeps the trailers of a chunked body, which are dropped otherwise.  DFS_ENOMEM. */
int http_req_keep_trailers(struct http_req *r);
/* From on_end on: the value of the first trailer with that name (any case), or BYTES_NONE.  Valid until on_close returns. */
struct bytes http_req_trailer(struct http_req *r, const char *name);
/* When the request's connection was accepted, as a time of loop_now_ms(). */
uint64_t http_req_connected_ms(const struct http_req *r);
/* The connection's socket, to ask for its local address. */
int http_req_fd(const struct http_req *r);
/* Peer address as text, without port. */
const char *http_req_peer(struct http_req *r);
const struct sockaddr_storage *http_req_peer_addr(const struct http_req *r);
/* The TCP connection, for the questions of net/tls/tls.h.  Valid until the handler returns to the loop. */
const struct sock *http_req_sock(const struct http_req *r);
/* Its connection uses TLS. */
bool http_req_is_tls(const struct http_req *r);
/* Its client has shown a certificate of the authority of this port. */
bool http_req_certified(const struct http_req *r);
/* The body cannot be used: after the reply the connection closes. */
void http_req_close_after(struct http_req *r);
/* For a reply whose body is copied into the socket: it takes no more than about so many bytes ahead of what the client's window
 * lets out.  Else a client that reads slowly has the system keep megabytes for it.  Until the reply's end. */
void http_req_bound_unsent(struct http_req *r, uint32_t bytes);
/* Accepts the client's offer to multiplex the connection after the reply (HTTP_MUX_OFFER), if it made one and is within its quota.
 * Each channel is then served and counted as a connection of its own.  Before the reply. */
void http_req_allow_mux(struct http_req *r);
/* Tells a client that has asked for it (HTTP_PROGRESS_OFFER) that its request makes progress, a few times a second at most.  The
 * server does so itself while the body arrives.  Calls no handler. */
void http_req_report_progress(struct http_req *r);
/* Drop the connection now without (the rest of) a reply. */
void http_req_abort(struct http_req *r);

/* ---- the reply ---- */
/* Starts a reply, or an unfinished one anew.  Date, Server, X-Amz-Request-Id and Connection are added by the server. */
void http_reply_begin(struct http_req *r, int status);
/* Adds a header; one with control bytes or a bad name is left out and counted, and so is one that is the server's to
 * say (Connection, Content-Length, Date, Keep-Alive, Server, Trailer, Transfer-Encoding, Upgrade, X-Amz-Request-Id): names may
 * come from stored data. */
void http_reply_header(struct http_req *r, const char *name, struct bytes value);
void http_reply_headerf(struct http_req *r, const char *name, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* The same, unchecked: for constants, and for numbers and dates that the caller has formatted. */
void http_reply_own_header(struct http_req *r, struct bytes name, struct bytes value);
/* Finishes with a body that is borrowed until return: it goes out with the head in one writev, an unsent rest is copied.
 * Content-Length is set; for HEAD, 204 and 304 only the head is sent (Content-Length of the body for HEAD). */
void http_reply_bytes(struct http_req *r, struct bytes body);
/* The same with the body in two or three pieces. */
void http_reply_iov(struct http_req *r, const struct bytes *pieces, uint32_t count);

/* A body that is produced piece by piece, each asked for when the one before is in the socket. */
struct http_piece {
    bool is_file;
    struct bytes mem;  /* !is_file: valid until release or the next call of next() */
    int fd;            /* is_file: sent with sendfile(2) */
    uint64_t file_pos;
    uint64_t bytes;    /* is_file: length */
};
static inline uint64_t http_piece_bytes(const struct http_piece *p)
{
    return p->is_file ? p->bytes : p->mem.n;
}
struct http_source {
    /* 0: *out is the next piece (never empty).  1: end.  DFS_EAGAIN: http_source_ready(r) will be called; hold the
     * request until then.  Other negative: the body cannot be finished.  As the first answer it becomes an error reply;
     * later the connection is cut so that the client sees a short body. */
    int (*next)(struct http_source *s, struct http_piece *out);
    void (*free)(struct http_source *s);
    /* NULL, or: the latest piece was not sent to its end, `bytes` of it are left.  err 0: the client takes no more now; next() is
     * asked for them again, so a piece need not outlast its step.  Else sendfile's errno, which is final.  next() may set it. */
    void (*unsent)(struct http_source *s, uint64_t bytes, int err);
    const char *why; /* what the error reply says; NULL: the code's text.  Valid until free() */
};
#define HTTP_LENGTH_UNKNOWN UINT64_MAX
/* Finishes with a source, which is taken.  Unknown length: chunked for 1.1, closed connection for 1.0.  For HEAD the
 * source is freed unused and may be NULL: so a known length is told without a body at hand.  free() is called once, at
 * the latest before on_close. */
void http_reply_source(struct http_req *r, struct http_source *src, uint64_t length);
void http_source_ready(struct http_req *r);

/* Shorthands: whole replies. */
void http_reply_empty(struct http_req *r, int status);
void http_reply_text(struct http_req *r, int status, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* {"error": "..."} with JSON escaping; Retry-After: 1 is added for 429 and 503. */
void http_reply_error(struct http_req *r, int status, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* The same for a reply that was begun with that status, and may have headers of its own.  message need not be UTF-8, and is
 * copied. */
void http_reply_error_body(struct http_req *r, int status, struct bytes message);
/* 405 with that error and the methods that there are: "GET, POST". */
void http_reply_not_allowed(struct http_req *r, const char *methods, const char *why);
/* A line of a head that has begun: a page of another origin may send any header.  For the answer to its preflight. */
void http_reply_any_header(struct http_req *r);
/* Adds the headers of a JSON body: its type, and that browsers must not take it for anything else. */
void http_reply_json_type(struct http_req *r);
/* text is a whole JSON document. */
void http_reply_json_text(struct http_req *r, int status, struct bytes text);

/* "OK" for 200; never NULL. */
const char *http_status_text(int status);
/* The HTTP status for a DFS_E* code when nothing more specific is known. */
int http_status_from_err(int rc);

#endif
