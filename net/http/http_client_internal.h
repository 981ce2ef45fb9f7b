/* What the files of the HTTP client share: http_client.c (calls, addresses, who waits for whom), http_client_request.c (the
 * text of a request), http_client_conn.c (a connection), http_client_answer.c (what arrives on it) and
 * http_client_silence.c (timeouts).  Only http_foreign.c and the files that offload calls also include this.
 *
 *   client 1 --- n peer 1 --- n conn 0..1 --- 0..1 call
 *                       1 --- n call   (waiting in line)
 *
 * A call is in exactly one place: on a conn, in its peer's line, in the client's list of calls that failed inside
 * http_call_start() and are told so from the loop, or in that of calls that wait for the time that a Retry-After named.
 * An offloaded call is in a list of those, and stands for a call of a worker's client.
 * A large call enters the line only with one of its peer's slots for such calls, and until then waits in a line for those.
 *
 * Invariant: when control is with the loop, a peer with calls in line has all its connections open and busy, an offer, a TLS
 * handshake, or a call in the failed list.  The end of each of those looks at the line again. */
#ifndef DFS_NET_HTTP_HTTP_CLIENT_INTERNAL_H
#define DFS_NET_HTTP_HTTP_CLIENT_INTERNAL_H

#include <sys/queue.h>

#include "net/ack_watch.h"
#include "net/http/http_client.h"
#include "net/load/fair_queue.h"
#include "net/load/grace.h"
#include "net/mux.h"
#include "net/sys/sock.h"
#include "net/wheel.h"

#define CLIENT_READS_PER_EVENT 8u /* then others get their turn */
#define CLIENT_IOV_MAX 32u
#define CLIENT_FREE_CALLS_MAX 1024u
#define CLIENT_FREE_CONNS_MAX 256u
#define CLIENT_KEPT_TEXT_BYTES 4096u /* request texts up to this stay with a free call */
#define CLIENT_PEERS_MAX 65536u
#define CLIENT_PEER_BUCKETS 256u
#define CLIENT_INTERIM_MAX 16u /* 1xx answers before the real one */
#define CLIENT_INLINE_PIECES 4u
#define CLIENT_WAITS_MAX 8u /* of one patient call */
#define CLIENT_HANDSHAKES_MAX 2u /* with one peer while CPU time is scarce, and one more for urgent calls */
#define CLIENT_LATE_RESPONSE_MS 15000u /* for which a connection awaits the response to a call that has timed out */
#define CLIENT_LATE_CONNS_MAX 8u /* to one peer that do so, beyond max_per_address */
#define CLIENT_SMALL_CALLS_PART 4u /* of max_per_address: the connections that are added beside large calls */

enum call_state { CALL_FREE, CALL_IN_LINE, CALL_ON_CONN, CALL_FAILED, CALL_WAITING, CALL_OFFLOADED };

/* Times are the loop's. */
struct call_silence {
    struct wheel_node timer;
    uint32_t limit_ms;    /* 0: the call is not watched */
    bool is_default;      /* the limit is the client's, and applies only on an established connection */
    uint64_t since_ms;    /* from when the limit counts */
    uint64_t progress_ms; /* when the call began, or last made progress */
    uint64_t heard_ms;    /* http_call_heard_ms() */
    uint64_t reported_ms; /* up to when on_progress() has accounted for the time */
    uint64_t longest_ms;
    uint64_t looked_ms, received_bytes;        /* the last look, and what has arrived since */
    uint64_t acknowledged_bytes, shared_bytes; /* the position at that look */
};

/* What is needed to sign a request again. */
struct call_token {
    size_t at; /* in the text, before the proofs; 0: this client has not signed it */
    uint64_t signed_ms;
    uint32_t longer_s;
    bool is_submit;
};

struct http_call {
    struct http_client *client;
    struct client_peer *peer;
    struct client_conn *conn;
    struct http_transfer *transfer; /* CALL_OFFLOADED */
    TAILQ_ENTRY(http_call) link; /* the front of the line, or one of the client's lists */
    struct fair_ticket ticket;   /* waits while the call is in its peer's `line`, `slot_line` or `parked` */
    enum call_state state;
    int rc;                        /* CALL_FAILED */
    const struct http_call_ops *ops;
    void *arg;
    void (*on_progress)(void *arg, uint32_t spent_ms);
    struct wheel_node deadline;
    struct call_silence silence;
    uint64_t patient_until_ms;     /* no wait for a Retry-After lasts beyond this */
    struct wheel_node again;       /* CALL_WAITING */
    uint64_t wait_ms;              /* this answer asks for it: nothing of it is told */
    uint32_t waits;
    bool challenged;               /* this response is a challenge (net/auth/proof.h) */
    uint8_t challenges;

    enum http_method method;
    bool fresh, retried, patient, may_be_plain;
    void (*on_interim)(void *arg);
    bool asks_progress, is_urgent, is_query;
    bool lacks_slot, has_slot; /* of a large call */
    bool is_parked;            /* it awaits a handshake outside the line, because others there may need none */
    bool has_body, body_is_form;
    bool multiplex; /* it may use a channel */
    bool offers_mux; /* on any other connection */
    uint32_t large_bytes; /* of a request that fits only on the channels of some servers; otherwise 0 */
    int status;

    char *text; /* request head */
    size_t text_n, text_cap;
    size_t target_n, proofs_at; /* the proofs are its last lines; 0: it has none */
    struct call_token token;
    struct bytes *pieces; /* the body; few of them inline */
    struct bytes inline_pieces[CLIENT_INLINE_PIECES];
    uint32_t piece_count;
    int (*more)(void *arg, struct http_call *call, uint64_t off, struct bytes *out);
    size_t (*room)(void *arg, void **p);
    uint64_t send_bytes; /* head and body */
    uint64_t sent_bytes;
};

enum conn_state { CONN_CONNECTING, CONN_ABANDONED, CONN_IDLE, CONN_BUSY };
enum body_state { BODY_HEAD, BODY_NONE, BODY_LENGTH, BODY_CHUNKED, BODY_TO_CLOSE };

struct client_conn {
    struct http_client *client;
    struct client_peer *peer;
    struct http_call *call;
    LIST_ENTRY(client_conn) link; /* the peer's idle list; the free list */
    struct client_conn *all_next, *all_prev;
    uint32_t first, tried; /* connecting: which of the peer's addresses came first, and how many had their turn */
    enum conn_state state;
    enum body_state body;
    bool in_handshake;     /* it has TLS, and is not yet established */
    bool used;             /* an answer came over it before */
    bool is_probing;       /* its call waits long for a response, so keepalives are on */
    bool answer_begun;     /* a byte of the final answer may have come */
    bool keep;
    bool mux_after; /* the server has accepted the offer to multiplex */
    uint64_t mux_limit; /* with that: the size of a request that it has named, or 0 */
    bool paused;
    bool resume_seen; /* http_call_resume() inside on_body, before its DFS_EAGAIN */
    bool resumed;     /* look at the stash before reading */
    bool send_failed;
    bool dead;             /* closed while its own code runs: freed on the way out */
    uint8_t depth;
    uint8_t interims;
    uint64_t body_left;
    struct http_chunked chunked;
    size_t scanned;
    /* Bytes that came and could not be used yet: an incomplete head, or what follows a pause. */
    char *stash;
    size_t stash_from, stash_n, stash_cap;
    struct wheel_node timeout; /* of connecting, of being idle, or until the next look at `acks` */
    struct ack_watch acks;
    uint64_t idle_ms;          /* when it last became idle */
    uint64_t attempt_ms;       /* when it began to connect to the present address */
    struct sock sock;
};

struct client_peer {
    struct http_client *client;
    struct client_peer *next; /* bucket */
    struct addr addr;
    char host_text[ADDR_TEXT_MAX];
    size_t host_n;
    struct addr_sockets to; /* none: a name that was not resolved */
    /* Calls that the cluster key encrypts have a peer of their own, which only its plain twin leads to.  So have local calls. */
    struct client_peer *encrypted, *local;
    bool is_encrypted, is_local;
    bool is_offer_late;     /* calls no longer wait for `offer`, unless they would open a connection */
    bool is_unreached;      /* no connection was established since the last attempt began */
    bool is_tls_rejected;   /* that is why */
    bool ignores_syn;       /* the last attempt got no response, so further ones cost no handshakes */
    struct mux *mux;        /* the connection on which channels can be opened, or NULL */
    struct mux *surplus_mux; /* the latest one for a call that found no free channel there; it keeps its single channel */
    struct http_call *offer; /* the call for whose connection others wait, or NULL */
    struct wheel_node offer_timeout;
    uint64_t next_offer_ms;
    uint32_t conns;         /* a channel counts as one */
    uint32_t late_conns;    /* those that await a response only to discard it */
    uint32_t handshakes;    /* the conns with in_handshake */
    LIST_HEAD(, client_conn) idle; /* most recently used first */
    struct client_conn *reserved;  /* for urgent calls, and beyond the limit; or NULL */
    LIST_HEAD(, client_conn) abandoned; /* their calls have ended, and their TLS handshakes continue */
    /* Tenants take turns here too, or the calls of a busy one would keep the others from the queues of the disks. */
    struct fair_queue line, slot_line, parked;
    TAILQ_HEAD(, http_call) front; /* their turn in `line` has come, but they have no connection yet */
    uint32_t large_calls; /* that have a slot */
    uint64_t progress_ms; /* of any of its calls */
    uint64_t lost_ms;     /* the last value of ack_watch_lost_ms() that it has acted on */
    struct grace grace; /* from its TLS handshakes */
};

static inline const struct sockaddr *client_peer_host(const struct client_peer *peer)
{
    return &peer->to.v[peer->to.first].any;
}

struct http_client {
    struct http_client_options o;
    struct wheel wheel;
    struct loop_timer failed_timer;
    TAILQ_HEAD(, http_call) failed_calls, waiting_calls, offloaded_calls, free_calls;
    struct http_workers *workers; /* or NULL */
    struct http_local *local;     /* or NULL */
    LIST_HEAD(, client_conn) free_conns;
    struct client_conn *all_conns;
    struct client_peer *last_peer;
    struct client_peer *buckets[CLIENT_PEER_BUCKETS];
    char *read_buf;
    uint32_t free_call_count, free_conn_count, peer_count, waiting;
    bool closing;
    /* A foreign client calls one host outside the cluster, and sends it no proof, token or certificate. */
    const char *foreign_host;        /* its Host header; NULL: the client is not foreign */
    struct tls_context *foreign_tls; /* NULL: plain HTTP */
    bool is_keyless;                 /* http_client_set_keyless() */
    struct http_client_stats stats;
};

/* ---- http_client_request.c ---- */

/* Whether it can be sent at all. */
bool client_request_ok(const struct http_call_request *req);
/* Fills text, pieces and send_bytes of the call.  DFS_ENOMEM. */
int client_request_build(struct http_call *call, const struct http_call_request *req);
/* Whether the response is a challenge that the call will meet. */
bool client_request_challenged(struct http_call *call, const struct http_head *head);
/* Replaces the proofs in the text, which must not be on a connection. */
void client_request_prove_again(struct http_call *call);
/* Replaces the token of a call that has waited.  Before the first byte is sent. */
void client_request_renew_token(struct http_call *call);

/* ---- http_client_conn.c ---- */

/* The call's body goes on. */
void client_conn_send_on(struct client_conn *conn);

/* Opens a connection for the call, or uses the given idle one.  Never calls back; a failure comes from the loop. */
void client_conn_open(struct client_peer *peer, struct http_call *call);
void client_conn_use(struct client_conn *conn, struct http_call *call);
/* The call leaves the connection, which waits for the next one. */
void client_conn_detach(struct client_conn *conn);
void client_conn_idle(struct client_conn *conn);
/* Closes and takes it out of all lists; its call, if any, is detached and left to the caller.  No callbacks. */
void client_conn_close(struct client_conn *conn);
/* Its call ends early.  It is closed, unless it is in its TLS handshake: if each retry began another one, an overloaded server
 * would complete none. */
void client_conn_abandon(struct client_conn *conn);
/* Whether the peer's host has acknowledged the whole request, and no response has begun. */
bool client_conn_awaits_response(struct client_conn *conn);
/* Gives an abandoned connection to a call. */
void client_conn_adopt(struct client_conn *conn, struct http_call *call);
/* The call ends with a code, and the connection with it. */
void client_conn_fail(struct client_conn *conn, int rc);
void client_conn_resume(struct client_conn *conn);

/* ---- http_client_answer.c ---- */

/* Forget the answer before. */
void client_answer_begin(struct client_conn *conn);
/* Bytes, an end, or a resumed pause: a busy connection's read event.  May close the connection; depth > 0. */
void client_answer_readable(struct client_conn *conn);

/* ---- http_client_silence.c ---- */

/* What is added to the timeouts of calls to the peer, after slow handshakes or while this process is short of CPU time. */
uint64_t client_peer_grace_ms(const struct client_peer *peer);
/* Begins to watch a new call, unless it has only a deadline.  The watch lasts until client_silence_stop(). */
void client_silence_start(struct http_call *call, const struct http_call_request *req);
/* The silence counts from now. */
void client_silence_restart(struct http_call *call);
void client_silence_stop(struct http_call *call);
void client_silence_note_received(struct http_call *call, size_t bytes);
/* Until when a slow link excuses a connection whose packets do not get through, given when its host was last heard there. */
uint64_t client_transit_excused_until_ms(uint64_t silent_since_ms, uint64_t host_heard_ms);

/* ---- http_workers.c ---- */

/* Hands a new call to a worker.  DFS_ENOMEM. */
int client_offload_start(struct http_call *call, const struct http_call_request *req);
/* The worker applies it in its next step. */
void client_offload_set_silence(struct http_call *call, uint32_t ms);
/* Takes the call back, and waits for the worker if that still has it. */
void client_offload_detach(struct http_call *call);

/* ---- http_client.c ---- */

/* Makes new connections to `name` go where those of another client go.  DFS_EBUSY, DFS_ENOMEM. */
int client_adopt_sockets(struct http_client *c, const struct addr *name, const struct addr_sockets *to);
/* Takes the call from wherever it is, tells it, and frees it. */
void client_call_end(struct http_call *call, int rc);
/* The call is off its connection: tell it, free it. */
void client_call_finish(struct http_call *call, int rc);
/* The same from the loop. */
void client_call_fail_later(struct http_call *call, int rc);
/* Its answer asks to come again later, and it will. */
void client_call_wait(struct http_call *call);
/* For how long a patient call waits after such a head; 0 = the answer is told. */
uint64_t client_call_patience(const struct http_call *call, const struct http_head *head);
/* Off its connection before any byte of an answer: try once more, or fail with that code. */
void client_call_lost(struct http_call *call, bool conn_was_kept, int rc);
/* Gives the peer's free room to the calls in line. */
void client_peer_dispatch(struct client_peer *peer);

#endif
