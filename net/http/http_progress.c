/* Sends "102 Processing" to a client that has asked for it (HTTP_PROGRESS_OFFER), while its request makes progress. */
#include "net/http/http_conn.h"

#include "net/slow_links.h"
#include "net/sys/clock.h"

#define REPORT_EVERY_MS     150u
#define UNDER_WAY_BYTES_MAX 1024 /* with no more than that in the socket, it takes a whole report */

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
