/* A loop that is turned until one answer is there. */
#include "net/client/sync_client.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/master_client.h"
#include "net/http/http_client.h"

struct sync_client {
    struct object_client objects;
};

struct wait {
    struct sync_wait outcome;
    struct master_lookup lookup;
    const struct sync_request *req;
    struct sync_answer *answer;
};

int sync_client_new(const char *masters, uint32_t timeout_ms, bool use_public_url, struct sync_client **out,
                    char error[SYNC_ERROR_MAX])
{
    struct sync_client *c = calloc(1, sizeof *c);
    int rc = c != NULL ? loop_new("client", &c->objects.loop) : DFS_ENOMEM;

    if (rc != 0) {
        snprintf(error, SYNC_ERROR_MAX, "cannot create a client: %s", dfs_err_text(rc));
    } else {
        c->objects.timeout_ms = timeout_ms;
        c->objects.retries = SYNC_RETRIES;
        rc = object_client_open(&c->objects, masters, use_public_url, NULL, error);
    }
    if (rc != 0)
        sync_client_free(c);
    else
        *out = c;
    return rc;
}

void sync_client_free(struct sync_client *c)
{
    if (c == NULL)
        return;
    object_client_close(&c->objects);
    loop_free(c->objects.loop);
    free(c);
}

/* ---- waiting ---- */

int sync_await(struct sync_client *c, struct sync_wait *w, int start_rc)
{
    return await_result(c->objects.loop, w, start_rc);
}

bool sync_wait_for(struct sync_client *c, struct sync_wait *w, uint64_t ms)
{
    return await_for(c->objects.loop, w, ms);
}

/* ---- masters ---- */

static void on_looked_up(struct master_lookup *l, int rc)
{
    sync_finish(&CONTAINER_OF(l, struct wait, lookup)->outcome, rc);
}

int sync_lookup(struct sync_client *c, struct master_lookup *l)
{
    struct wait w = {.lookup = *l};

    w.lookup.done = on_looked_up;
    int rc = sync_await(c, &w.outcome, master_lookup_start(c->objects.masters, &w.lookup));
    *l = w.lookup;
    return rc;
}

int sync_reach_master(struct sync_client *c, char error[SYNC_ERROR_MAX])
{
    struct master_lookup l = {.volume_id = 0}; /* volume 0 cannot exist */
    int rc = sync_lookup(c, &l);

    if (rc == 0 || (rc == DFS_ENOTFOUND && !l.is_wrong_port))
        return 0;
    snprintf(error, SYNC_ERROR_MAX, "cannot look up: %s", l.error);
    return rc;
}

/* ---- objects ---- */

const struct object_client *sync_client_objects(struct sync_client *c)
{
    return &c->objects;
}

static void on_object_done(struct object_op *op, int)
{
    loop_stop(op->client->loop);
}

int sync_object(struct sync_client *c, struct object_op *op)
{
    op->req.done = on_object_done;
    if (object_start(&c->objects, op) == 0)
        loop_run(c->objects.loop);
    return op->rc;
}

static void on_one_done(struct object_op *op, int rc)
{
    size_t *running = op->req.arg;

    if (--*running == 0)
        on_object_done(op, rc);
}

void sync_objects(struct sync_client *c, struct object_op *const *ops, size_t count)
{
    size_t running = 0;

    for (size_t i = 0; i < count; i++) {
        ops[i]->req.done = on_one_done;
        ops[i]->req.arg = &running;
        running += object_start(&c->objects, ops[i]) == 0;
    }
    if (running > 0)
        loop_run(c->objects.loop);
}

static void on_batch_done(struct delete_batch *b, int)
{
    loop_stop(b->client->loop);
}

int sync_delete_batch(struct sync_client *c, struct delete_batch *b)
{
    b->done = on_batch_done;
    int rc = delete_batch_start(&c->objects, b);
    if (rc != DFS_EAGAIN)
        return rc;
    loop_run(c->objects.loop);
    return 0;
}

static void on_chunks_read(struct chunk_reader *r, int rc)
{
    on_object_done(&r->op, rc);
}

int sync_read_chunks(struct sync_client *c, struct chunk_reader *r)
{
    r->done = on_chunks_read;
    if (chunk_reader_start(&c->objects, r) == 0)
        loop_run(c->objects.loop);
    return r->op.rc;
}

/* ---- a call ---- */

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct wait *w = arg;
    w->answer->status = head->status;
}

static int keep(struct sync_answer *a, struct bytes in)
{
    size_t n = SYNC_ANSWER_MAX - a->body_n < in.n ? SYNC_ANSWER_MAX - a->body_n : in.n;
    char *p = realloc(a->body, a->body_n + n + 1);
    if (p == NULL)
        return DFS_ENOMEM;
    memcpy(p + a->body_n, in.p, n);
    a->body = p;
    a->body_n += n;
    p[a->body_n] = '\0';
    return 0;
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct wait *w = arg;
    int status = w->answer->status;
    if (w->req->sink == NULL || status < 200 || status > 299)
        return keep(w->answer, in);
    return w->req->sink(w->req->arg, in);
}

static void on_done(void *arg, struct http_call *, int rc, int)
{
    struct wait *w = arg;
    sync_finish(&w->outcome, rc);
}

int sync_call(struct sync_client *c, const struct sync_request *req, struct sync_answer *a)
{
    static const struct http_call_ops ops = {on_head, on_body, on_done};
    struct wait w = {.req = req, .answer = a};
    struct http_call_request r = {
        .addr = req->addr,
        .method = req->method,
        .target = bytes_str(req->target),
        .headers = req->headers,
        .body = req->body,
        .body_count = req->body_count,
        .silence_ms = c->objects.timeout_ms,
        .patient = true,
        .ops = &ops,
        .arg = &w,
    };
    memset(a, 0, sizeof *a);
    int rc = sync_await(c, &w.outcome, http_call_start(c->objects.http, &r, NULL));
    if (rc != 0)
        sync_answer_release(a);
    return rc;
}

void sync_answer_release(struct sync_answer *a)
{
    free(a->body);
    a->body = NULL;
    a->body_n = 0;
}

void sync_answer_text(const struct sync_answer *a, char out[CALL_REASON_TEXT_MAX])
{
    struct call_reason reason = {0};
    call_reason_add(&reason, bytes_of(a->body, a->body_n));
    call_reason_text(&reason, 0, a->status, out);
}

json_t *sync_get_json(struct sync_client *c, const struct addr *addr, const char *target, char why[CALL_REASON_TEXT_MAX])
{
    struct addr numeric = *addr;
    struct sync_answer a;
    json_t *document;
    int rc = addr_look_up(&numeric);

    if (rc == 0)
        rc = sync_call(c, &(struct sync_request){.addr = &numeric, .method = HTTP_GET, .target = target}, &a);
    if (rc != 0) {
        if (why != NULL)
            snprintf(why, CALL_REASON_TEXT_MAX, "%s", dfs_err_text(rc));
        return NULL;
    }
    document = a.status == 200 ? json_loadb(a.body, a.body_n, 0, NULL) : NULL;
    if (json_object_get(document, "error") != NULL) { /* the minimal response for probes */
        json_decref(document);
        document = NULL;
    }
    if (why != NULL)
        sync_answer_text(&a, why);
    sync_answer_release(&a);
    return document;
}
