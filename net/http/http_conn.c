/* The connection: reads heads, drives one exchange after the other, waits, closes. */
#include "net/http/http_conn.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_local.h"
#include "net/sys/clock.h"
#include "net/sys/sock_pair.h"

#define LONG_STEP_MS 2u

static_assert(sizeof(struct http_conn) <= 512, "an idle connection must stay small");

/* ---- the read buffer ---- */

/* Work for the request on another thread may read this. */
static void mark_dead(struct http_req *r)
{
    __atomic_store_n(&r->dead, true, __ATOMIC_RELAXED);
}

void conn_forget_kept(struct http_conn *c)
{
    c->lane->kept_bytes -= c->kept;
    c->kept = 0;
}

void conn_release_buffer(struct http_conn *c)
{
    conn_forget_kept(c);
    if (c->big_head) {
        c->big_head = false;
        c->lane->big_heads--;
    }
    lane_put_buffer(c->lane, c->buf, c->buf_cap);
    c->buf = NULL;
    c->buf_cap = c->buf_pos = c->buf_len = c->head_end = 0;
    c->scanned = 0;
}

static bool take_buffer(struct http_conn *c)
{
    c->buf = lane_get_buffer(c->lane);
    if (c->buf == NULL)
        return false;
    c->buf_cap = READ_BUFFER_BYTES;
    c->buf_pos = c->buf_len = 0;
    c->scanned = 0;
    return true;
}

/* A new buffer of that size with what is still to be looked at. */
static bool replace_buffer(struct http_conn *c, size_t cap, char **old, uint32_t *old_cap)
{
    char *bigger = cap <= READ_BUFFER_BYTES ? lane_get_buffer(c->lane) : malloc(cap);
    if (bigger == NULL)
        return false;
    uint32_t n = conn_buffered(c);
    memcpy(bigger, c->buf + c->buf_pos, n);
    *old = c->buf;
    *old_cap = c->buf_cap;
    c->buf = bigger;
    c->buf_cap = cap <= READ_BUFFER_BYTES ? READ_BUFFER_BYTES : (uint32_t)cap;
    c->buf_pos = 0;
    c->buf_len = n;
    return true;
}

static bool grow_for_head(struct http_conn *c)
{
    char *old;
    uint32_t old_cap;
    if (c->lane->big_heads == LANE_BIG_HEADS_MAX || !replace_buffer(c, BIG_HEAD_BYTES, &old, &old_cap))
        return false;
    lane_put_buffer(c->lane, old, old_cap);
    c->big_head = true;
    c->lane->big_heads++;
    return true;
}

void conn_keep(struct http_conn *c, struct http_exchange *x, struct bytes rest)
{
    if (rest.n == 0)
        return;
    if (c->buf == NULL && !take_buffer(c)) {
        conn_kill(c, true);
        return;
    }
    if (c->buf_pos == c->buf_len)
        c->buf_pos = c->buf_len = c->head_end;
    if (c->buf_cap - c->buf_len < rest.n) {
        /* The head's views stay where they are: the exchange takes the buffer they point into. */
        char *old;
        uint32_t old_cap;
        if (!replace_buffer(c, conn_buffered(c) + rest.n, &old, &old_cap)) {
            conn_kill(c, true);
            return;
        }
        if (c->head_end > 0) {
            x->head_buf = old;
            x->head_buf_cap = old_cap;
            c->head_end = 0;
        } else {
            lane_put_buffer(c->lane, old, old_cap);
        }
    }
    memcpy(c->buf + c->buf_len, rest.p, rest.n);
    c->buf_len += (uint32_t)rest.n;
    c->kept += (uint32_t)rest.n;
    c->lane->kept_bytes += rest.n;
}

/* ---- closing ---- */

void conn_kill(struct http_conn *c, bool reset)
{
    if (c->sock.fd == -1)
        return;
    sock_close(&c->sock, reset);
    lane_closed(c->lane, c->row);
    if (c->x != NULL)
        mark_dead(&c->x->req);
}

/* No handler is called, so any code may be on the stack.  The large buffers are freed at once, and the request after the lane's
 * next turn.  A reset discards the socket's queues, but would also take a short response from a client that is about to read it. */
void conn_evict(struct http_conn *c)
{
    struct http_exchange *x = c->x;

    budget_mark_evicted(c);
    STAT_ADD(c->lane, evicted, 1);
    conn_kill(c, sock_under_way(&c->sock) > (ssize_t)READ_BUFFER_BYTES);
    if (!c->running && x == NULL)
        conn_release_buffer(c);
    if (!c->running && x != NULL) {
        free(x->out.rest);
        x->out.rest = NULL;
    }
    lane_make_ready(c);
}

/* Ends the answer's direction and goes on reading for a while: a close with unread bytes would be a reset, and a reset
 * takes from the client what it has not read yet. */
static void start_linger(struct http_conn *c)
{
    if (c->x != NULL)
        mark_dead(&c->x->req);
    if (c->eof || sock_end_sending(&c->sock) == -1) {
        conn_kill(c, false);
        return;
    }
    c->lingering = true;
    c->linger_left = LINGER_BYTES_MAX;
}

void conn_close(struct http_conn *c, bool unread)
{
    if (unread || conn_buffered(c) > 0 || sock_peek(&c->sock) > 0)
        start_linger(c);
    else
        conn_kill(c, false);
}

void conn_refuse(struct http_conn *c, int status, const char *text)
{
    if (conn_is_gone(c))
        return;
    if (c->x == NULL || (!c->x->req.replied && !c->x->out.started)) {
        reply_canned(c, status, text);
        start_linger(c);
    } else {
        conn_kill(c, true);
    }
}

static bool linger_read(struct http_conn *c)
{
    ssize_t n = sock_discard(&c->sock, READ_BYTES_MAX);
    if (n == -1 && errno == EAGAIN)
        return false;
    if (n <= 0 || (size_t)n >= c->linger_left)
        conn_kill(c, false);
    else if (c->lane->server->opts.drain_body_ms == 0)
        c->linger_left -= (uint32_t)n;
    return true;
}

/* ---- reading ---- */

bool conn_received(struct http_conn *c, ssize_t n)
{
    c->more = false;
    if (n == 0) {
        c->eof = true;
        return true;
    }
    if (errno == EAGAIN)
        return false;
    conn_kill(c, false);
    return true;
}

static bool wants_read(const struct http_conn *c)
{
    const struct http_exchange *x = c->x;
    if (c->sock.fd == -1 || c->eof)
        return false;
    if (x == NULL || c->lingering)
        return true;
    return x->body.phase == BODY_COMING && !x->body.paused && !(x->req.replied && x->close_after);
}

/* Bytes of a head to come. */
static bool head_read(struct http_conn *c)
{
    c->is_detected = c->is_detected || tls_detect(&c->sock, c->lane->server->opts.tls);
    if (!c->is_detected)
        return conn_received(c, -1);
    if (c->buf == NULL && !take_buffer(c)) {
        conn_kill(c, true);
        return true;
    }
    if (c->buf_len == c->buf_cap)
        return true; /* step_head() will make room or refuse */
    uint32_t room = c->buf_cap - c->buf_len;
    ssize_t n = sock_recv(&c->sock, c->buf + c->buf_len, room);
    if (n <= 0) {
        bool changed = conn_received(c, n);
        if (conn_buffered(c) == 0)
            conn_release_buffer(c);
        return changed;
    }
    if (conn_buffered(c) == 0)
        c->first_byte_ns = clock_mono_ns();
    c->more = (uint32_t)n == room;
    c->buf_len += (uint32_t)n;
    return true;
}

/* The event fired and nobody wants the bytes: take it out of the set instead of spinning.  A look at the socket tells
 * whether the client has gone. */
static bool take_out_read(struct http_conn *c)
{
    ssize_t n = sock_peek(&c->sock);
    if (n == -1 && errno != EAGAIN) {
        conn_kill(c, false);
        return true;
    }
    c->eof = n == 0;
    sock_wait_recv(&c->sock, false);
    if (c->eof && c->x != NULL && c->x->req.client_ended != NULL)
        c->x->req.client_ended(&c->x->req);
    return false;
}

/* Thousands of clients without a right could otherwise each add a request to one step of the loop. */
static bool head_needs_turn(const struct http_conn *c)
{
    const struct ready_queue *ready = c->lane->ready;

    if (c->standing == STANDING_NEW)
        return ready[READY_NEW_SMALL].first != NULL || ready[READY_NEW_LARGE].first != NULL ||
               clock_mono_ms() >= loop_now_ms(c->lane->loop) + LONG_STEP_MS;
    return c->standing == STANDING_DENIED;
}

static bool read_some(struct http_conn *c)
{
    if (!wants_read(c))
        return take_out_read(c);
    if (c->lingering)
        return linger_read(c);
    if (c->x == NULL) {
        c->read_deferred = head_needs_turn(c);
        return c->read_deferred || head_read(c);
    }
    if (conn_body_needs_turn(c)) {
        c->more = true;
        return true;
    }
    return conn_buffered(c) > 0 || body_read(c, c->x);
}

static void on_readable(evutil_socket_t, short, void *arg)
{
    struct http_conn *c = arg;
    c->running = true; /* handlers are called while reading: their replies must not drive us */
    bool changed = read_some(c);
    c->running = false;
    if (changed)
        conn_run(c);
}

static void on_writable(evutil_socket_t, short, void *arg)
{
    struct http_conn *c = arg;

    if (c->x != NULL)
        c->x->out.awaits_room = false;
    conn_run(c);
}

/* ---- heads ---- */

static enum step step_head_short(struct http_conn *c)
{
    if (c->eof) {
        conn_kill(c, false);
        return STEP_AGAIN;
    }
    if (c->buf_pos > 0) {
        memmove(c->buf, c->buf + c->buf_pos, conn_buffered(c));
        c->buf_len -= c->buf_pos;
        c->buf_pos = 0;
    }
    if (c->buf_len == c->buf_cap && !grow_for_head(c)) {
        STAT_ADD(c->lane, bad_requests, 1);
        conn_refuse(c, 431, "request headers are too large");
        return STEP_AGAIN;
    }
    return STEP_WAIT;
}

static const char *refusal_text(int status)
{
    switch (status) {
    case 414: return "request target is too long";
    case 431:
        return "request headers are too large";
    case 501: return "transfer coding is not supported";
    case 505: return "http version is not supported";
    default:
        return "malformed request (lines must end with CR LF, and HTTP/1.1 requires Host)";
    }
}

static enum step step_head(struct http_conn *c)
{
    if (conn_buffered(c) == 0) {
        if (c->buf != NULL)
            conn_release_buffer(c);
        if (c->eof || c->lane->draining) {
            conn_kill(c, false);
            return STEP_AGAIN;
        }
        return STEP_WAIT;
    }
    struct http_exchange *x = lane_get_exchange(c->lane);
    if (x == NULL) {
        conn_kill(c, true);
        return STEP_AGAIN;
    }
    int status = 0;
    int rc = http_parse_request(bytes_of(c->buf + c->buf_pos, conn_buffered(c)), &c->scanned, &x->req.head, &status);
    if (rc == 0) {
        exchange_start(c, x);
        lane_update_wakeup(c->lane, x->req.replied);
        return STEP_AGAIN;
    }
    lane_put_exchange(c->lane, x);
    if (rc == DFS_ESHORT)
        return step_head_short(c);
    STAT_ADD(c->lane, bad_requests, 1);
    conn_refuse(c, status, refusal_text(status));
    return STEP_AGAIN;
}

/* A turn of a connection without a right is good for one request. */
static enum step step_between_requests(struct http_conn *c)
{
    if (c->read_deferred || (c->standing == STANDING_DENIED && conn_buffered(c) > 0)) {
        if (c->lane->in_turn != c) {
            sock_wait_recv(&c->sock, false);
            return STEP_YIELD;
        }
        c->lane->in_turn = NULL;
        if (c->read_deferred)
            head_read(c);
        c->read_deferred = false;
    }
    return conn_is_gone(c) ? STEP_WAIT : step_head(c);
}

/* ---- waiting ---- */

static enum wait_queue queue_of(const struct http_conn *c)
{
    const struct http_exchange *x = c->x;
    if (c->sock.fd == -1)
        return WAIT_NOTHING;
    if (c->lingering)
        return WAIT_CLOSE;
    if (x == NULL)
        return conn_buffered(c) > 0 ? WAIT_HEAD : WAIT_REQUEST;
    if (c->sock.waits_send)
        return WAIT_WRITE;
    return wants_read(c) ? WAIT_BODY : WAIT_NOTHING;
}

/* Waits for what is wanted now.  Receiving stays waited for although nobody wants it: see take_out_read(). */
static bool set_waits(struct http_conn *c)
{
    const struct http_exchange *x = c->x;
    bool want_write = x != NULL && !conn_is_gone(c) && x->req.replied && !x->out.sent && x->out.source_phase != SOURCE_WAITS;
    return sock_wait_send(&c->sock, want_write) && (!wants_read(c) || sock_wait_recv(&c->sock, true));
}

/* Bytes of the reply that the client has.  The socket has room again only when a third of its buffer is free: a slow client may
 * need longer for that than one that has stopped is waited for. */
static uint64_t arrived(struct http_conn *c)
{
    ssize_t under_way = sock_under_way(&c->sock);
    return c->x->req.sent_bytes - (under_way > 0 ? (uint64_t)under_way : 0);
}

static void park(struct http_conn *c)
{
    if (c->sock.fd != -1 && !set_waits(c)) {
        conn_kill(c, true);
        lane_make_ready(c);
    }
    enum wait_queue q = queue_of(c);
    if (q == WAIT_WRITE)
        c->arrived = arrived(c);
    /* Slow heads and lingering closes are timed as a whole, everything else from its last progress. */
    if (c->queue != q || (q != WAIT_HEAD && q != WAIT_CLOSE))
        lane_wait(c, q);
}

static void free_conn(struct http_conn *c)
{
    lane_forget(c);
    budget_forget(c);
    free(c);
}

void conn_run(struct http_conn *c)
{
    if (c->running)
        return;
    c->running = true;
    enum step s = STEP_AGAIN;
    for (uint32_t i = 0; s == STEP_AGAIN && i < RUN_STEPS_MAX; i++)
        s = c->x != NULL ? exchange_step(c) : conn_is_gone(c) ? STEP_WAIT : step_between_requests(c);
    c->running = false;
    if (s != STEP_WAIT) {
        if (c->queue != WAIT_HEAD || !c->read_deferred) /* a head is timed as a whole, however many turns it needs */
            lane_wait(c, WAIT_NOTHING);                 /* in the queue where it waited last it would be taken for idle */
        lane_make_ready(c);
    } else {
        park(c);
    }
    if (c->sock.fd == -1 && c->x == NULL) {
        conn_release_buffer(c);
        if (!c->ready) {
            free_conn(c);
            return;
        }
    }
    budget_charge(c);
    for (struct http_conn *victim; (victim = budget_next_victim(c)) != NULL;)
        conn_evict(victim);
}

void conn_expire(struct http_conn *c)
{
    enum wait_queue q = (enum wait_queue)c->queue;
    if (q == WAIT_WRITE && arrived(c) != c->arrived) {
        park(c);
        return;
    }
    if (q == WAIT_HEAD || q == WAIT_BODY || q == WAIT_WRITE)
        STAT_ADD(c->lane, timeouts, 1);
    if (q == WAIT_HEAD || q == WAIT_BODY)
        conn_refuse(c, 408, "request took too long");
    else
        conn_kill(c, q == WAIT_WRITE);
    conn_run(c);
}

void conn_drain(struct http_conn *c)
{
    if (sock_peek(&c->sock) > 0)
        return; /* a request has just come in: it is still served */
    conn_kill(c, false);
    conn_run(c);
}

static void copy_peer(struct http_conn *c, const struct sockaddr_storage *peer)
{
    if (peer->ss_family == AF_INET6)
        memcpy(&c->peer.v6, peer, sizeof c->peer.v6);
    else
        memcpy(&c->peer.v4, peer, sizeof c->peer.v4);
}

/* The connection has been counted already.  Returns NULL, and counts it as closed, if memory runs out. */
static struct http_conn *conn_new(struct http_lane *lane, const struct sockaddr_storage *peer)
{
    uint32_t row = ip_quota_bucket(&lane->server->ip_quota, peer);
    struct http_conn *c = calloc(1, sizeof *c);
    if (c == NULL) {
        lane_closed(lane, row);
        return NULL;
    }
    c->lane = lane;
    c->opened_ms = loop_now_ms(lane->loop);
    c->row = row;
    c->standing = lane_has_budget(lane) ? STANDING_NEW : STANDING_AUTHORIZED;
    copy_peer(c, peer);
    lane_add(c);
    return c;
}

void conn_open(struct http_lane *lane, int fd, const struct sockaddr_storage *peer, bool refuse)
{
    struct http_conn *c = conn_new(lane, peer);
    if (c == NULL) {
        sock_drop(fd);
        return;
    }
    sock_init(&c->sock, loop_base(lane->loop), fd, on_readable, on_writable, c);
    if (!tls_accept(&c->sock, lane->server->opts.tls))
        conn_kill(c, true);
    else if (refuse)
        conn_refuse(c, 503, "too many connections: unavailable now, try again");
    conn_run(c);
}

/* Counts and creates a connection that the listener has not seen.  Returns NULL if memory runs out. */
static struct http_conn *conn_admit(struct http_lane *lane, const struct sockaddr_storage *peer)
{
    struct ip_quota *quota = &lane->server->ip_quota;

    ip_quota_acquire(quota, ip_quota_bucket(quota, peer));
    lane_opened(lane);
    return conn_new(lane, peer);
}

/* The server's flag is read, and not the lane's, because a lane that was added late gets no message to drain. */
bool http_local_connect(struct http_local *l, struct sock *client, const union addr_socket *from)
{
    struct sockaddr_storage peer = {0};

    memcpy(&peer, from, addr_socket_len(from));
    struct http_conn *c = l->lane->server->draining ? NULL : conn_admit(l->lane, &peer);

    if (c == NULL)
        return false;
    sock_init(&c->sock, loop_base(l->lane->loop), SOCK_NO_DESCRIPTOR, on_readable, on_writable, c);
    c->is_detected = true;
    bool is_joined = sock_pair_join(client, &c->sock);

    if (!is_joined)
        conn_kill(c, false);
    conn_run(c);
    return is_joined;
}

/* ---- multiplexing ---- */

bool conn_may_multiplex(const struct http_lane *lane, const struct sockaddr_storage *peer)
{
    const struct http_server *s = lane->server;
    uint32_t row = ip_quota_bucket(&s->ip_quota, peer);
    return !lane->draining && __atomic_load_n(&s->connections, __ATOMIC_RELAXED) < lane_connection_limit(lane, row) &&
           (!ip_quota_exceeded(&s->ip_quota, row) || ip_quota_is_exempt(peer));
}

static bool on_channel(void *arg, const struct sock *carrier, struct mux_channel *channel)
{
    struct http_lane *lane = arg;
    struct sockaddr_storage peer;
    if (sock_other_name(carrier->fd, &peer) == -1 || !conn_may_multiplex(lane, &peer))
        return false;
    struct http_conn *c = conn_admit(lane, &peer);
    if (c == NULL)
        return false;
    mux_attach(channel, &c->sock, on_readable, on_writable, c);
    conn_run(c);
    return true;
}

void conn_multiplex(struct http_conn *c)
{
    if (conn_buffered(c) > 0 || !mux_start_server(&c->sock, c->lane->loop, on_channel, c->lane))
        conn_kill(c, true);
}
