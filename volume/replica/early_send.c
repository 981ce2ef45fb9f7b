/* Sends a large upload to the other replicas (the *peers*) while it is still arriving, so that the two transfers overlap.
 *
 * The client's body grows in a stage, the engine's buffer for an upload. Each early request announces the full length, and more()
 * feeds it from the stage but withholds the end. When the upload is complete and verified, the real call to the peer *adopts* an
 * early request with the same address, target and headers. The rest of the body is then sent, and the response goes to the real
 * call. Early requests that nobody adopts are reset, and their peers store nothing.
 *
 * A timer cancels the early requests of a client that is too slow. Everything runs on the upload's loop, except that a staging file
 * is read on the work pool. The struct outlives its owner until the last such read has ended. */
#include "volume/replica/early_send.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "volume/replica/stage_send.h"

struct early_call {
    struct early_send *owner;
    struct http_call *call; /* NULL once it has ended */
    struct addr addr;
    char *text; /* the target, followed by the headers */
    size_t target_bytes, header_bytes;
    struct stage_send feed;

    /* The callbacks of the real call that has adopted this request. ops is NULL until then. */
    const struct http_call_ops *ops;
    void *arg;
    void (*on_progress)(void *arg, uint32_t spent_ms);
};

struct early_send {
    struct vs_loop *l;
    struct stage *stage; /* kept alive with stage_pin(), because a read of its file may outlast the upload */
    uint32_t stage_resets; /* stage_resets() at the start; a change means that the stage has dropped its bytes */
    bool from_file;
    uint64_t bytes, stamp_ns; /* the upload's full length, and the write's timestamp, which is 0 after a cancel */
    struct stamp_hold hold;

    uint32_t bytes_per_ms; /* the minimum rate at which the client must send */
    uint64_t credited_bytes, due_ms; /* the bytes that have postponed the cancel so far, and when the cancel is due */
    struct loop_timer timer;

    bool freed; /* early_send_free() was called; the last read of the staging file frees this struct */
    uint32_t count, capacity;
    struct early_call calls[];
};

/* Whether the stage still holds, in the same place, the bytes that have been sent. */
static bool is_intact(const struct early_send *e)
{
    return stage_resets(e->stage) == e->stage_resets && (e->from_file || stage_in_memory(e->stage));
}

/* Frees e, unless a read of the staging file is still running. on_piece() then calls this again. */
static void free_when_quiet(struct early_send *e)
{
    for (uint32_t i = 0; i < e->count; i++)
        if (e->calls[i].feed.busy)
            return;
    for (uint32_t i = 0; i < e->count; i++) {
        CHECK(e->calls[i].call == NULL);
        stage_send_release(&e->calls[i].feed);
        free(e->calls[i].text);
    }
    stage_unpin(e->stage);
    free(e);
}

/* ---- one request ---- */

/* Supplies the body from `off` on. Before the adoption, bytes are sent only while the stage has fewer than the request announces,
 * so the request cannot be completed. */
static int more(void *arg, struct http_call *, uint64_t off, struct bytes *out)
{
    struct early_call *c = arg;
    const struct early_send *e = c->owner;
    bool adopted = c->ops != NULL;

    if (!adopted && (!is_intact(e) || stage_bytes(e->stage) >= e->bytes))
        return DFS_EAGAIN;
    if (e->from_file)
        return stage_send_next(&c->feed, off, out);
    if (off == stage_bytes(e->stage))
        return DFS_EAGAIN;
    struct bytes piece = stage_piece(e->stage, off / CHUNK_BYTES);
    *out = bytes_of(piece.p + off % CHUNK_BYTES, piece.n - off % CHUNK_BYTES);
    return 0;
}

static void on_piece(struct stage_send *feed, int rc)
{
    struct early_call *c = CONTAINER_OF(feed, struct early_call, feed);

    if (c->owner->freed)
        free_when_quiet(c->owner);
    else if (c->call != NULL && rc != 0)
        http_call_cancel(c->call);
    else if (c->call != NULL)
        http_call_send_on(c->call);
}

/* Passes the response's headers on to the adopting call. A response before the adoption is a rejection, and only ends the early
 * request, because the real request will get a response of its own. */
static void on_head(void *arg, struct http_call *call, const struct http_head *head)
{
    struct early_call *c = arg;

    if (c->ops != NULL)
        c->ops->on_head(c->arg, call, head);
    else
        http_call_cancel(call);
}

static int on_body(void *arg, struct http_call *call, struct bytes in)
{
    struct early_call *c = arg;

    return c->ops->on_body(c->arg, call, in);
}

static void on_done(void *arg, struct http_call *call, int rc, int status)
{
    struct early_call *c = arg;

    c->call = NULL;
    if (c->ops != NULL)
        c->ops->on_done(c->arg, call, rc, status); /* may free c, so it comes last */
}

static void on_progress(void *arg, uint32_t spent_ms)
{
    struct early_call *c = arg;

    if (c->on_progress != NULL)
        c->on_progress(c->arg, spent_ms);
}

void early_send_add(struct early_send *e, const struct http_call_request *req)
{
    static const struct http_call_ops ops = {on_head, on_body, on_done};
    struct bytes body = bytes_of(NULL, e->bytes);
    char *text = malloc(req->target.n + req->headers.n);

    CHECK(e->count < e->capacity);
    if (text == NULL)
        return;
    memcpy(mempcpy(text, req->target.p, req->target.n), req->headers.p, req->headers.n);
    struct early_call *c = &e->calls[e->count++];
    *c = (struct early_call){
        .owner = e,
        .addr = *req->addr,
        .text = text,
        .target_bytes = req->target.n,
        .header_bytes = req->headers.n,
        .feed = {.stage = e->stage, .loop = e->l->loop, .pool = &e->l->data->pool, .ready = on_piece, .growing = true},
    };
    struct http_call_request early = {
        .addr = req->addr,
        .method = req->method,
        .target = req->target,
        .headers = req->headers,
        .tenant = req->tenant,
        .body = &body,
        .body_count = 1,
        .more = more,
        .on_progress = on_progress,
        .asks_progress = req->asks_progress,
        .may_be_plain = req->may_be_plain,
        .ops = &ops,
        .arg = c,
    };
    (void)http_call_start(e->l->client, &early, &c->call);
}

static bool is_identical(const struct early_call *c, const struct http_call_request *req)
{
    return c->addr.port == req->addr->port && strcmp(c->addr.host, req->addr->host) == 0 &&
           strcmp(c->addr.name, req->addr->name) == 0 && bytes_eq(bytes_of(c->text, c->target_bytes), req->target) &&
           bytes_eq(bytes_of(c->text + c->target_bytes, c->header_bytes), req->headers);
}

bool early_send_adopt(struct early_send *e, const struct http_call_request *req, struct http_call **out)
{
    if (e == NULL || !is_intact(e) || stage_bytes(e->stage) != e->bytes)
        return false;
    for (struct early_call *c = e->calls; c < e->calls + e->count; c++) {
        if (c->call == NULL || c->ops != NULL || !is_identical(c, req))
            continue;
        c->ops = req->ops;
        c->arg = req->arg;
        c->on_progress = req->on_progress;
        c->feed.growing = false;
        metric_add(&e->l->data->metrics.early_sends_completed, 1);
        http_call_set_silence(c->call, req->silence_ms);
        http_call_send_on(c->call);
        *out = c->call;
        return true;
    }
    return false;
}

/* ---- the upload ---- */

void early_send_cancel(struct early_send *e)
{
    if (e == NULL || e->stamp_ns == 0)
        return;
    e->stamp_ns = 0;
    e->l->early_sends--;
    stamps_let_go(e->l->data->stamps, &e->hold);
    loop_timer_release(&e->timer);
    for (struct early_call *c = e->calls; c < e->calls + e->count; c++) {
        if (c->ops != NULL)
            continue;
        metric_add(&e->l->data->metrics.early_sends_cancelled, 1);
        if (c->call != NULL)
            http_call_cancel(c->call);
    }
}

static void on_timer(void *arg)
{
    struct early_send *e = arg;
    uint64_t now_ms = loop_now_ms(e->l->loop);

    if (now_ms < e->due_ms)
        loop_timer_set(&e->timer, e->due_ms - now_ms);
    else
        early_send_cancel(e);
}

void early_send_progress(struct early_send *e)
{
    if (early_send_stamp(e) == 0)
        return;
    if (!is_intact(e)) {
        early_send_cancel(e);
        return;
    }
    /* The new bytes postpone the cancel by the time that they take at the minimum rate, up to EARLY_SEND_STALL_MS from now. */
    uint64_t earned_ms = (stage_bytes(e->stage) - e->credited_bytes) / e->bytes_per_ms;
    e->credited_bytes += earned_ms * e->bytes_per_ms;
    e->due_ms = min_u64(e->due_ms + earned_ms, loop_now_ms(e->l->loop) + EARLY_SEND_STALL_MS);
    for (uint32_t i = 0; i < e->count; i++)
        if (e->calls[i].call != NULL)
            http_call_send_on(e->calls[i].call);
}

uint64_t early_send_stamp(const struct early_send *e)
{
    return e != NULL ? e->stamp_ns : 0;
}

struct early_send *early_send_new(struct vs_loop *l, uint32_t volume_id, struct stage *stage, uint64_t bytes, uint32_t peers)
{
    struct early_send *e = l->early_sends < EARLY_SENDS_MAX ? malloc(sizeof *e + peers * sizeof e->calls[0]) : NULL;

    if (e == NULL)
        return NULL;
    *e = (struct early_send){
        .l = l,
        .stage = stage,
        .stage_resets = stage_resets(stage),
        .from_file = stage_expects_file(stage),
        .bytes = bytes,
        .stamp_ns = stamps_next(l->data->stamps),
        .bytes_per_ms = (uint32_t)min_u64(bytes / EARLY_SEND_SLOWEST_MS + 1, EARLY_SEND_BYTES_PER_MS),
        .due_ms = loop_now_ms(l->loop) + EARLY_SEND_STALL_MS,
        .capacity = peers,
    };
    l->early_sends++;
    stage_pin(stage);
    stamps_hold(l->data->stamps, &e->hold, volume_id, e->stamp_ns, bytes);
    loop_timer_init(&e->timer, l->loop, on_timer, e);
    loop_timer_set(&e->timer, EARLY_SEND_STALL_MS);
    return e;
}

void early_send_free(struct early_send *e)
{
    if (e == NULL)
        return;
    early_send_cancel(e);
    e->freed = true;
    free_when_quiet(e);
}
