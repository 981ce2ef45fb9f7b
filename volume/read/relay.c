/* What came is copied out of the client's one buffer, because our socket may take it later or in part. */
#include "volume/read/relay.h"

#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "volume/http/request_tenant.h"

static void tell_ready(struct relay *y)
{
    if (!y->waiting)
        return;
    y->waiting = false;
    if (y->on_ready != NULL)
        y->on_ready(y);
}

static void on_call_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct relay *y = arg;
    y->head_seen = true;
    y->on_head(y, head);
}

static int keep_piece(struct relay *y, struct bytes in)
{
    if (in.n > y->piece_cap) {
        free(y->piece);
        y->piece = malloc(in.n);
        y->piece_cap = y->piece != NULL ? in.n : 0;
        if (y->piece == NULL)
            return DFS_ENOMEM;
    }
    memcpy(y->piece, in.p, in.n);
    y->piece_n = in.n;
    return 0;
}

static int on_call_body(void *arg, struct http_call *call, struct bytes in)
{
    struct relay *y = arg;
    if (y->unwanted)
        return DFS_ECANCELLED;
    int rc = keep_piece(y, in);
    if (rc != 0)
        return rc;
    if (y->hurried) { /* whether the client is there still, its socket will tell */
        y->hurried = false;
        http_call_set_deadline(call, 0);
    }
    /* Whoever takes it at once and asks for more resumes the call, which then does not pause at all. */
    y->paused = true;
    tell_ready(y);
    return DFS_EAGAIN;
}

static void on_call_done(void *arg, struct http_call *, int rc, int)
{
    struct relay *y = arg;
    y->call = NULL;
    y->ended = true;
    y->rc = rc;
    if (!y->head_seen || y->unwanted)
        y->on_failed(y, rc != 0 ? rc : DFS_EPROTO);
    else
        tell_ready(y);
}

static void on_interim(void *arg)
{
    struct relay *y = arg;
    if (y->request != NULL)
        http_req_report_progress(y->request);
}

static const struct http_call_ops call_ops = {on_call_head, on_call_body, on_call_done};

int relay_start(struct relay *y, struct http_client *c, const struct addr *addr, struct bytes target, struct bytes headers)
{
    y->head_seen = y->ended = y->paused = y->waiting = y->unwanted = false;
    y->rc = 0;
    y->piece_n = 0;
    struct http_call_request req = {
        .addr = addr,
        .method = HTTP_GET,
        .target = target,
        .headers = headers,
        .tenant = request_tenant(y->request),
        .asks_progress = true,
        .on_interim = on_interim,
        .ops = &call_ops,
        .arg = y,
    };
    int rc = http_call_start(c, &req, &y->call);
    if (rc == 0 && y->hurried)
        http_call_set_deadline(y->call, RELAY_HURRY_MS);
    return rc;
}

void relay_hurry(struct relay *y)
{
    y->hurried = true;
    if (y->call != NULL && !y->paused)
        http_call_set_deadline(y->call, RELAY_HURRY_MS);
}

void relay_reject(struct relay *y)
{
    y->unwanted = true;
}

int relay_take(struct relay *y, struct bytes *out)
{
    if (y->piece_n > 0) {
        *out = bytes_of(y->piece, y->piece_n);
        y->piece_n = 0;
        return 0;
    }
    if (y->ended)
        return y->rc != 0 ? y->rc : 1;
    y->waiting = true;
    if (y->paused) {
        y->paused = false;
        http_call_resume(y->call);
    }
    return DFS_EAGAIN;
}

static void ignore_failed(struct relay *, int)
{
}

void relay_release(struct relay *y)
{
    y->waiting = false;
    y->on_ready = NULL;
    y->on_failed = ignore_failed;
    if (y->call != NULL)
        http_call_cancel(y->call); /* on_call_done clears it */
    free(y->piece);
    y->piece = NULL;
    y->piece_n = y->piece_cap = 0;
}
