/* Passes a request on to the holder, and its response back, both as they were sealed.  The holder thus sees the sender's own key
 * and nonce, and this gateway lends it nothing.  The request does not ask for this again, so there is one hop at most. */
#include "gateway/map/peer/peer_request.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/health/probe_padding.h"

/* Each takes one of the connections to the holder, which this gateway's own calls need too. */
#define KEY_REQUESTS_MAX   (PEER_CONNECTIONS_MAX / 2)
#define RESPONSE_BYTES_MAX (PEER_HEADER_BYTES + PEER_BODY_MAX + PEER_TAG_BYTES)
#define SENDER_CHECK_MS    500u

/* Its entries may have run, and the sender repeats them. */
static void respond_stale(struct served_request *q)
{
    peer_request_refuse(q, (struct peer_entry){.kind = PEER_RESULT, .rc = DFS_ESTALE});
}

static void on_interim(void *arg)
{
    const struct served_request *q = arg;

    http_req_report_progress(q->http);
}

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct served_request *q = arg;
    struct forwarded_request *f = &q->forwarded;

    f->has_old_secret = http_header_get(head, OLD_SECRET_HEADER).n != 0;
    if (head->status != 200 || !head->has_length || head->content_length > RESPONSE_BYTES_MAX)
        return;
    if (!has_key(q) || peer_request_charge(q, head->content_length))
        f->response = peer_buffer_new(&q->partitions->buffers, head->content_length);
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct served_request *q = arg;
    struct forwarded_request *f = &q->forwarded;

    if (f->response == NULL || in.n > f->response->bytes - f->response_bytes)
        return DFS_EPROTO;
    memcpy(f->response->data + f->response_bytes, in.p, in.n);
    f->response_bytes += in.n;
    http_req_report_progress(q->http);
    return 0;
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct served_request *q = arg;
    struct forwarded_request *f = &q->forwarded;
    struct http_req *r = q->http;

    loop_timer_release(&f->timer);
    q->partitions->forwarded_key_requests -= has_key(q);
    if (rc == 0 && f->response != NULL)
        peer_request_reply(q, bytes_of(f->response->data, f->response_bytes), f->has_old_secret);
    else if (status == 403) /* the sender then reads its secret again */
        http_reply_empty(r, 403);
    else
        respond_stale(q);
    http_req_drop(r);
}

/* The holder learns from the closed connection that nobody waits. */
static void check_sender(void *arg)
{
    struct served_request *q = arg;

    if (http_req_is_lost(q->http))
        http_call_cancel(q->forwarded.http);
    else
        loop_timer_set(&q->forwarded.timer, SENDER_CHECK_MS);
}

static int send_to_holder(struct served_request *q)
{
    static const struct http_call_ops ops = {.on_head = on_head, .on_body = on_body, .on_done = on_done};
    struct partitions *p = q->partitions;
    struct bytes sealed[2];
    struct addr *addr;

    if (has_key(q) && p->forwarded_key_requests == KEY_REQUESTS_MAX)
        return DFS_EBUSY;
    int rc = peer_reader_sealed(&q->reader, sealed);

    if (rc == 0)
        rc = peer_client_resolve(&p->client, q->part->address, &addr);
    if (rc != 0)
        return rc;
    struct http_call_request request = {
        .addr = addr,
        .method = HTTP_POST,
        .target = BYTES_LIT(PEER_ROUTE),
        .headers = q->is_padded ? probe_padding_line() : BYTES_NONE,
        .body = sealed,
        .body_count = ARRAY_LEN(sealed),
        .on_interim = on_interim,
        .silence_ms = PEER_TASK_SILENCE_MS,
        .asks_progress = true,
        .ops = &ops,
        .arg = q,
    };

    return http_call_start(p->client.http, &request, &q->forwarded.http);
}

void forwarder_serve(struct served_request *q)
{
    if (q->part->holder == 0) {
        peer_request_refuse(q, (struct peer_entry){.kind = PEER_NOT_HOLDER});
        return;
    }
    if (send_to_holder(q) != 0) {
        respond_stale(q);
        return;
    }
    http_req_hold(q->http);
    q->forwarded.is_sent = true;
    q->partitions->forwarded_key_requests += has_key(q);
    loop_timer_init(&q->forwarded.timer, q->partitions->loop, check_sender, q);
    loop_timer_set(&q->forwarded.timer, SENDER_CHECK_MS);
}
