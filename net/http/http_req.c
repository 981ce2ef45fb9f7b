/* What a handler may do with a request besides replying. */
#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_conn.h"
#include "net/http/http_wait.h"
#include "net/slow_links.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

#define ARENA_ALIGN 16u
#define REPORT_EVERY_MS     150u
#define UNDER_WAY_BYTES_MAX 1024 /* with no more than that in the socket, it takes a whole report */

void http_req_hold(struct http_req *r)
{
    exchange_of(r)->holds++;
}

void http_req_drop(struct http_req *r)
{
    struct http_exchange *x = exchange_of(r);
    CHECK(x->holds > 0);
    if (--x->holds == 0)
        conn_run(r->conn);
}

uint64_t http_req_waited_ms(const struct http_req *r)
{
    const struct http_exchange *x = (const struct http_exchange *)r;

    return loop_now_ms(r->loop) - x->received_ms;
}

bool http_req_is_abandoned(const struct http_req *r)
{
    const struct http_exchange *x = (const struct http_exchange *)r;

    return !r->replied && x->body.phase != BODY_COMING;
}

void http_req_pause(struct http_req *r)
{
    exchange_of(r)->body.paused = true;
}

bool http_req_is_lost(const struct http_req *r)
{
    const struct http_exchange *x = (const struct http_exchange *)r;
    struct http_conn *c = r->conn;
    if (r->dead || c->sock.fd == -1)
        return true;
    enum sock_peer peer = sock_peer(&c->sock);
    if (peer != SOCK_PEER_ENDED || x->body.phase != BODY_COMING)
        return peer != SOCK_PEER_SENDS;
    ssize_t unread = sock_unread(&c->sock);
    if (r->head.chunked || unread == -1)
        return false; /* perhaps all of it is here */
    return x->body.left > conn_buffered(c) + (uint64_t)unread;
}

const struct sock *http_req_sock(const struct http_req *r)
{
    return mux_carrier(&r->conn->sock);
}

bool http_req_is_tls(const struct http_req *r)
{
    return tls_is_on(r->server->opts.tls) || http_req_sock(r)->layer != NULL;
}

bool http_req_certified(const struct http_req *r)
{
    return tls_is_certified(http_req_sock(r));
}

void http_req_resume(struct http_req *r)
{
    struct exchange_body *b = &exchange_of(r)->body;
    b->resumed = true;
    b->paused = false;
    conn_run(r->conn);
}

void *http_req_alloc(struct http_req *r, size_t n)
{
    struct http_exchange *x = exchange_of(r);
    struct exchange_arena *a = &x->arena;
    if (n > HTTP_REQ_ARENA_MAX)
        return NULL;
    uint32_t size = ((uint32_t)n + ARENA_ALIGN - 1) & ~(ARENA_ALIGN - 1);
    if (size > HTTP_REQ_ARENA_MAX - a->total)
        return NULL;
    void *p;
    if (size <= ARENA_INLINE - a->inline_used) {
        p = x->arena_inline + a->inline_used;
        a->inline_used += size;
        memset(p, 0, size);
    } else {
        struct arena_block *block = calloc(1, sizeof *block + size);
        if (block == NULL)
            return NULL;
        block->next = a->blocks;
        a->blocks = block;
        p = block->bytes;
    }
    a->total += size;
    return p;
}

struct bytes http_req_id(struct http_req *r)
{
    if (r->head.request_id.n == 0)
        r->head.request_id = lane_id(r->conn->lane, exchange_of(r)->id_text);
    return r->head.request_id;
}

int http_req_fd(const struct http_req *r)
{
    return mux_carrier(&r->conn->sock)->fd;
}

uint64_t http_req_connected_ms(const struct http_req *r)
{
    return r->conn->opened_ms;
}

const struct sockaddr_storage *http_req_peer_addr(const struct http_req *r)
{
    struct http_exchange *x = (struct http_exchange *)r; /* a cache behind the caller's view */
    if (x->peer.ss_family == AF_UNSPEC) {
        memset(&x->peer, 0, sizeof x->peer);
        memcpy(&x->peer, &r->conn->peer, sizeof r->conn->peer);
    }
    return &x->peer;
}

const char *http_req_peer(struct http_req *r)
{
    struct http_exchange *x = exchange_of(r);
    const union conn_peer *p = &r->conn->peer;
    if (x->peer_text[0] != '\0')
        return x->peer_text;
    const void *at = p->any.sa_family == AF_INET6 ? (const void *)&p->v6.sin6_addr : &p->v4.sin_addr;
    /* An IPv4 client of an IPv6 socket is written as people know it. */
    if (p->any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&p->v6.sin6_addr))
        inet_ntop(AF_INET, p->v6.sin6_addr.s6_addr + 12, x->peer_text, sizeof x->peer_text);
    else
        inet_ntop(p->any.sa_family, at, x->peer_text, sizeof x->peer_text);
    return x->peer_text;
}

void http_req_close_after(struct http_req *r)
{
    exchange_of(r)->close_after = true;
}

void http_req_allow_mux(struct http_req *r)
{
    exchange_of(r)->mux_after =
        r->head.multiplex && !mux_is_channel(&r->conn->sock) && conn_may_multiplex(r->conn->lane, http_req_peer_addr(r));
}

static void set_unsent(struct http_conn *c, int bytes)
{
    c->unsent_bounded = bytes != 0;
    sock_bound_unsent(&c->sock, bytes);
}

void http_req_bound_unsent(struct http_req *r, uint32_t bytes)
{
    if (!conn_is_gone(r->conn))
        set_unsent(r->conn, (int)bytes);
}

void conn_unbound_unsent(struct http_conn *c)
{
    if (c->unsent_bounded && c->sock.fd != -1)
        set_unsent(c, 0);
}

void http_req_abort(struct http_req *r)
{
    conn_kill(r->conn, true);
    conn_run(r->conn);
}

int http_req_keep_trailers(struct http_req *r)
{
    struct http_chunked *chunked = &exchange_of(r)->body.chunked;
    if (r->head.chunked && (chunked->trailers = http_req_alloc(r, HTTP_TRAILERS_MAX)) == NULL)
        return DFS_ENOMEM;
    return 0;
}

struct bytes http_req_trailer(struct http_req *r, const char *name)
{
    const struct exchange_body *body = &exchange_of(r)->body;
    size_t n = strlen(name);
    struct bytes line;
    if (body->chunked.trailers == NULL || body->phase == BODY_COMING)
        return BYTES_NONE;
    /* Each line ends with CR LF, and the empty line with its CR. */
    for (struct bytes rest = bytes_of(body->chunked.trailers, body->chunked.line_bytes); bytes_split(&rest, '\n', &line);)
        if (line.n > n + 1 && line.p[n] == ':' && bytes_ieq(bytes_of(line.p, n), bytes_str(name)))
            return bytes_trim(bytes_of(line.p + n + 1, line.n - n - 2));
    return BYTES_NONE;
}

/* ---- interim responses, for a client that has asked for them (HTTP_PROGRESS_OFFER) ---- */

static uint64_t unreported_ms(const struct http_exchange *x)
{
    uint64_t since_ms = max_u64(x->reported_ms, x->req.start_ns / NS_PER_MS);
    uint64_t now_ms = loop_now_ms(x->req.loop);

    return now_ms - min_u64(since_ms, now_ms);
}

static bool is_report_due(const struct http_conn *c, const struct http_exchange *x)
{
    return x->req.head.wants_progress && !x->req.replied && !conn_is_gone(c) && unreported_ms(x) >= REPORT_EVERY_MS;
}

void http_req_report_progress(struct http_req *r)
{
    static const char text[] = "HTTP/1.1 102 Processing\r\n\r\n";
    struct http_exchange *x = exchange_of(r);
    struct http_conn *c = r->conn;

    if (!is_report_due(c, x))
        return;
    x->reported_ms = loop_now_ms(r->loop);
    x->reported_bytes = r->body_bytes;
    if (sock_under_way(&c->sock) > UNDER_WAY_BYTES_MAX)
        return;
    if (sock_send(&c->sock, text, sizeof text - 1) != (ssize_t)(sizeof text - 1)) {
        conn_kill(c, true);
        lane_make_ready(c);
    }
}

void progress_note_body(struct http_conn *c, struct http_exchange *x)
{
    if (!is_report_due(c, x))
        return;
    slow_links_note(&c->peer.any, x->req.body_bytes - x->reported_bytes, unreported_ms(x), loop_now_ms(x->req.loop));
    http_req_report_progress(&x->req);
}
