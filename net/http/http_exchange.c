/* One request and its reply: begins when the head is parsed, ends when the reply is sent, the body is over and nobody holds
 * it. */
#include <errno.h>
#include <stdlib.h>

#include "needle/check.h"
#include "net/http/http_conn.h"
#include "net/sys/clock.h"

static void init_exchange(struct http_conn *c, struct http_exchange *x)
{
    struct http_req *r = &x->req;
    struct http_server *s = c->lane->server;
    r->server = s;
    r->conn = c;
    r->loop = c->lane->loop;
    r->user = NULL;
    r->direct = NULL;
    r->client_ended = NULL;
    r->header_lines = NULL;
    r->server_arg = s->opts.arg;
    r->start_ns = c->first_byte_ns;
    r->body_bytes = r->sent_bytes = r->handler_bytes = 0;
    r->dead = r->replied = r->cors = r->drops_headers = r->is_authorized = false;
    r->status = 0;
    x->holds = 0;
    x->shown = x->mux_after = false;
    x->close_after = !r->head.keep_alive || c->lane->draining;
    x->head_buf = NULL;
    x->reported_ms = x->reported_bytes = 0;
    x->received_ms = loop_now_ms(r->loop);
    x->body = (struct exchange_body){.left = r->head.content_length};
    x->body.phase = r->head.chunked || r->head.content_length != 0 ? BODY_COMING : BODY_HERE;
    if (r->head.chunked)
        http_chunked_init(&x->body.chunked);
    x->out = (struct exchange_out){.text = x->text_inline, .text_cap = REPLY_HEAD_INLINE};
    x->arena = (struct exchange_arena){0};
    x->peer.ss_family = AF_UNSPEC;
    x->peer_text[0] = '\0';
}

static void free_arena(struct http_exchange *x)
{
    while (x->arena.blocks != NULL) {
        struct arena_block *block = x->arena.blocks;
        x->arena.blocks = block->next;
        free(block);
    }
}

/* The one place where an exchange ends. */
static void end_exchange(struct http_conn *c)
{
    struct http_exchange *x = c->x;
    out_release(x);
    if (x->shown)
        c->lane->server->opts.handler->on_close(&x->req);
    CHECK(x->holds == 0);
    if (lane_has_budget(c->lane))
        c->standing = x->req.is_authorized ? STANDING_AUTHORIZED : STANDING_DENIED;
    conn_unbound_unsent(c);
    free_arena(x);
    lane_put_buffer(c->lane, x->head_buf, x->head_buf_cap);
    c->x = NULL;
    c->head_end = 0;
    lane_put_exchange(c->lane, x);
    if (conn_buffered(c) == 0) {
        conn_release_buffer(c);
    } else { /* the next head: its time begins */
        c->first_byte_ns = clock_mono_ns();
        lane_wait(c, WAIT_NOTHING);
    }
}

static void send_continue(struct http_conn *c, struct http_exchange *x)
{
    static const char text[] = "HTTP/1.1 100 Continue\r\n\r\n";
    ssize_t n = sock_send(&c->sock, text, sizeof text - 1);
    x->body.continued = true;
    /* With a full socket the client sends its body after a while without being asked; but half a line cannot be taken back. */
    if (n > 0 && (size_t)n < sizeof text - 1)
        conn_kill(c, true);
}

void exchange_start(struct http_conn *c, struct http_exchange *x)
{
    c->x = x;
    c->buf_pos += x->req.head.head_bytes;
    c->head_end = c->buf_pos;
    c->scanned = 0;
    init_exchange(c, x);
    STAT_ADD(c->lane, requests, 1);
    bool is_lenient = c->lane->server->opts.lenient_expect;
    if (is_lenient && x->req.head.expect_continue && x->body.phase == BODY_HERE)
        send_continue(c, x);
    if (x->req.head.expect_other && !is_lenient) {
        x->close_after = true;
        http_reply_error(&x->req, 417, "only Expect: 100-continue is supported");
        return;
    }
    x->shown = true;
    c->lane->server->opts.handler->on_request(&x->req);
}

/* ---- steps ---- */

void exchange_fed(struct http_conn *c, struct http_exchange *x, enum feed f)
{
    x->received_ms = loop_now_ms(x->req.loop);
    switch (f) {
    case FEED_MORE:
    case FEED_PAUSED:
        break;
    case FEED_DONE:
        x->body.phase = BODY_HERE;
        break;
    case FEED_BAD:
        STAT_ADD(c->lane, bad_requests, 1);
        conn_refuse(c, 400, "malformed chunked body");
        break;
    case FEED_STOP:
        if (!x->req.replied)
            conn_kill(c, true);
        x->close_after = true;
        break;
    }
}

/* There is more of the body in the socket.  While it waits for a turn, the loop is not told so again and again. */
static enum step step_receive(struct http_conn *c, struct http_exchange *x)
{
    bool waits = conn_body_needs_turn(c);

    sock_wait_recv(&c->sock, !waits);
    if (waits)
        return STEP_YIELD;
    return body_read(c, x) ? STEP_AGAIN : STEP_WAIT;
}

/* What of the body is in the buffer already. */
static enum step step_body(struct http_conn *c, struct http_exchange *x)
{
    if (x->body.paused || (x->req.replied && x->close_after))
        return STEP_WAIT;
    if (x->req.head.expect_continue && !x->body.continued && !x->req.replied && x->req.body_bytes == 0 && conn_buffered(c) == 0) {
        send_continue(c, x);
        return STEP_AGAIN;
    }
    if (!x->req.head.chunked && x->body.left == 0) { /* the handler took the last bytes, but wanted to be asked again */
        x->body.phase = BODY_HERE;
        return STEP_AGAIN;
    }
    if (conn_buffered(c) > 0) {
        size_t used;
        enum feed f = body_feed(c, x, bytes_of(c->buf + c->buf_pos, conn_buffered(c)), &used);
        c->buf_pos += (uint32_t)used;
        if (conn_buffered(c) == 0)
            conn_forget_kept(c);
        exchange_fed(c, x, f);
        return f == FEED_PAUSED ? STEP_WAIT : STEP_AGAIN;
    }
    if (c->eof) {
        x->close_after = true;
        if (x->req.replied)
            return STEP_WAIT;
        STAT_ADD(c->lane, bad_requests, 1);
        conn_refuse(c, 400, HTTP_BODY_TRUNCATED);
        return STEP_AGAIN;
    }
    return c->more ? step_receive(c, x) : STEP_WAIT;
}

static enum step answer_forgotten(struct http_conn *c, struct http_exchange *x)
{
    STAT_ADD(c->lane, unanswered, 1);
    http_reply_error(&x->req, 500, "request got no response");
    return STEP_AGAIN;
}

static enum step step_end(struct http_conn *c, struct http_exchange *x)
{
    x->body.phase = BODY_TOLD;
    if (!x->req.replied)
        c->lane->server->opts.handler->on_end(&x->req);
    return STEP_AGAIN;
}

/* The reply is in the socket. */
static enum step step_sent(struct http_conn *c, struct http_exchange *x)
{
    if (x->holds > 0 || (x->body.phase == BODY_COMING && !x->close_after))
        return STEP_WAIT;
    bool close_now = x->close_after, mux_now = x->mux_after, unread_body = x->body.phase == BODY_COMING;
    end_exchange(c);
    if (close_now && c->sock.fd != -1)
        conn_close(c, unread_body);
    else if (mux_now && c->sock.fd != -1)
        conn_multiplex(c);
    return STEP_AGAIN;
}

static enum step step_flush(struct http_conn *c, struct http_exchange *x)
{
    switch (out_flush(c, x)) {
    case FLUSH_DONE:
        x->out.sent = true;
        return STEP_AGAIN;
    case FLUSH_FAILED:
        return STEP_AGAIN;
    case FLUSH_YIELD:
        return STEP_YIELD;
    case FLUSH_WAIT:
        break;
    }
    return STEP_WAIT;
}

enum step exchange_step(struct http_conn *c)
{
    struct http_exchange *x = c->x;
    if (conn_is_gone(c)) {
        if (x->holds > 0)
            return STEP_WAIT;
        end_exchange(c);
        return STEP_AGAIN;
    }
    if (x->body.phase == BODY_COMING) {
        enum step s = step_body(c, x);
        if (s != STEP_WAIT)
            return s;
    } else if (x->body.phase == BODY_HERE) {
        return step_end(c, x);
    }
    if (x->req.replied && !x->out.sent)
        return step_flush(c, x);
    if (x->out.sent)
        return step_sent(c, x);
    /* Not replied: its body is on its way, or its handler holds it, or has forgotten it. */
    if (x->body.phase == BODY_TOLD && x->holds == 0)
        return answer_forgotten(c, x);
    return STEP_WAIT;
}
