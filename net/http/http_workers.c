/* Repeats an offloaded call on the client of a worker, and brings its outcome back.
 *
 *   owner   client_offload_start() --> start        return --> on_head, on_body, on_done
 *   worker                             prepare, the inner call, examine --^
 *
 * Messages from one thread arrive in order, so a cancel always finds its transfer started. */
#include "net/http/http_workers.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_client_internal.h"

#define SHORT_BODY_BYTES 1024u
#define PROGRESS_POLL_MS 250u

struct worker {
    struct loop *loop;
    struct http_client *client;
    _Atomic uint64_t load_bytes; /* of its transfers that have not ended */
};

struct http_workers {
    uint32_t count;
    struct worker workers[];
};

/* The worker, and each message that is on its way, has a reference. */
struct http_transfer {
    _Atomic uint32_t references;
    struct loop_msg start, change_silence, outcome;

    /* Constant. */
    struct worker *worker;
    struct loop *owner;
    struct http_offload *offload;
    struct http_call_request request; /* it points into this allocation, except for the bytes of the body */
    struct addr addr;
    struct addr_sockets sockets;
    uint64_t load_bytes;

    /* Shared. */
    atomic_bool is_cancelled;
    atomic_bool has_ended; /* the worker no longer uses the caller's memory, or the owner's loop */
    atomic_bool is_silence_changed;
    _Atomic uint32_t silence_ms;
    _Atomic uint32_t spent_ms; /* that on_progress has not been told */
    _Atomic uint64_t heard_ms;

    /* The owner's. */
    struct http_call *call; /* NULL once it has ended */
    bool has_outcome;

    /* The worker's, until it has posted the outcome. */
    struct http_call *inner;
    struct http_head *head; /* a copy, or NULL */
    bool fills_buffer;
    size_t body_bytes;
    int rc, status;
    uint32_t waits, longest_silence_ms;
    bool is_unreached;
    char short_body[SHORT_BODY_BYTES];

    struct bytes pieces[]; /* followed by the texts of the request */
};

/* On the owner's stack. */
struct cancel {
    struct loop_msg msg;
    struct http_transfer *transfer;
    pthread_mutex_t lock;
    pthread_cond_t done;
    bool is_done;
};

static void unref(struct http_transfer *t)
{
    if (atomic_fetch_sub(&t->references, 1) > 1)
        return;
    free(t->head);
    free(t);
}

/* Copies the bytes to *at, and advances that. */
static struct bytes keep(char **at, struct bytes text)
{
    struct bytes copy = bytes_of(*at, text.n);

    if (text.n > 0)
        memcpy(*at, text.p, text.n);
    *at += text.n;
    return copy;
}

/* ---- on the worker ---- */

static void end_transfer(struct http_transfer *t, int rc)
{
    t->rc = rc;
    t->is_unreached = http_client_is_unreached(t->worker->client, &t->addr);
    t->worker->load_bytes -= t->load_bytes;
    loop_post(t->owner, &t->outcome);
    t->has_ended = true;
    unref(t);
}

/* NULL: out of memory. */
static struct http_head *copy_head(const struct http_head *head)
{
    struct http_head *copy = malloc(sizeof *copy + head->head_bytes);

    if (copy == NULL)
        return NULL;
    char *text = (char *)(copy + 1);

    *copy = *head;
    copy->request_id = BYTES_NONE;
    for (uint32_t i = 0; i < head->header_count; i++) {
        copy->headers[i].name = keep(&text, head->headers[i].name);
        copy->headers[i].value = keep(&text, head->headers[i].value);
    }
    return copy;
}

static void on_inner_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct http_transfer *t = arg;

    t->head = copy_head(head);
    t->fills_buffer = t->offload->buffer != NULL && head->status >= 200 && head->status <= 299;
}

static int on_inner_body(void *arg, struct http_call *, struct bytes in)
{
    struct http_transfer *t = arg;
    char *to = (t->fills_buffer ? t->offload->buffer : t->short_body) + t->body_bytes;
    size_t room_bytes = (t->fills_buffer ? t->offload->buffer_bytes : sizeof t->short_body) - t->body_bytes;
    size_t n = min_u64(in.n, room_bytes);

    if (t->fills_buffer && n < in.n)
        return DFS_ECORRUPT;
    if (in.p != to)
        memmove(to, in.p, n);
    t->body_bytes += n;
    return 0;
}

static size_t offer_room(void *arg, void **p)
{
    const struct http_transfer *t = arg;

    if (!t->fills_buffer)
        return 0;
    *p = t->offload->buffer + t->body_bytes;
    return t->offload->buffer_bytes - t->body_bytes;
}

static void on_inner_progress(void *arg, uint32_t spent_ms)
{
    struct http_transfer *t = arg;

    t->spent_ms += spent_ms;
    t->heard_ms = http_call_heard_ms(t->inner);
}

static void on_inner_done(void *arg, struct http_call *inner, int rc, int status)
{
    struct http_transfer *t = arg;

    t->inner = NULL;
    t->status = status;
    t->waits = http_call_waits(inner);
    t->longest_silence_ms = http_call_longest_silence_ms(inner);
    t->heard_ms = http_call_heard_ms(inner);
    if (rc == 0 && t->head == NULL)
        rc = DFS_ENOMEM;
    if (rc == 0 && t->fills_buffer && t->offload->examine != NULL)
        t->offload->examine(t->offload, t->body_bytes);
    end_transfer(t, rc);
}

static void on_start(struct loop_msg *msg)
{
    struct http_transfer *t = CONTAINER_OF(msg, struct http_transfer, start);
    int rc = t->is_cancelled ? DFS_ECANCELLED : client_adopt_sockets(t->worker->client, &t->addr, &t->sockets);

    if (rc == 0 && t->offload->prepare != NULL)
        rc = t->offload->prepare(t->offload);
    if (rc == 0)
        rc = http_call_start(t->worker->client, &t->request, &t->inner);
    if (rc != 0)
        end_transfer(t, rc);
}

static void on_change_silence(struct loop_msg *msg)
{
    struct http_transfer *t = CONTAINER_OF(msg, struct http_transfer, change_silence);

    t->is_silence_changed = false;
    if (t->inner != NULL)
        http_call_set_silence(t->inner, t->silence_ms);
    unref(t);
}

static void on_cancel(struct loop_msg *msg)
{
    struct cancel *c = CONTAINER_OF(msg, struct cancel, msg);

    if (c->transfer->inner != NULL)
        http_call_cancel(c->transfer->inner);
    pthread_mutex_lock(&c->lock);
    c->is_done = true;
    pthread_cond_signal(&c->done);
    pthread_mutex_unlock(&c->lock);
}

/* ---- on the owner's loop ---- */

static void report_progress(struct http_call *call)
{
    uint32_t spent_ms = atomic_exchange(&call->transfer->spent_ms, 0);

    call->silence.heard_ms = call->transfer->heard_ms;
    if (spent_ms != 0 && call->on_progress != NULL)
        call->on_progress(call->arg, spent_ms);
}

static void on_poll(struct wheel_node *node)
{
    struct http_call *call = CONTAINER_OF(node, struct http_call, silence.timer);

    wheel_set(&call->client->wheel, node, PROGRESS_POLL_MS);
    report_progress(call);
}

/* Each callback may cancel the call. */
static void deliver(struct http_transfer *t)
{
    struct http_call *call = t->call;
    struct bytes body = bytes_of(t->fills_buffer ? t->offload->buffer : t->short_body, t->body_bytes);
    int rc = 0;

    call->status = t->status;
    call->waits = t->waits;
    call->silence.longest_ms = t->longest_silence_ms;
    call->peer->is_unreached = t->is_unreached;
    report_progress(call);
    if (t->head != NULL && call->ops->on_head != NULL)
        call->ops->on_head(call->arg, call, t->head);
    if (t->call != NULL && t->head != NULL && body.n > 0 && call->ops->on_body != NULL)
        rc = call->ops->on_body(call->arg, call, body);
    CHECK(rc != DFS_EAGAIN);
    if (t->call != NULL)
        client_call_end(call, rc < 0 ? rc : t->rc);
}

static void on_outcome(struct loop_msg *msg)
{
    struct http_transfer *t = CONTAINER_OF(msg, struct http_transfer, outcome);

    t->has_outcome = true;
    if (t->call != NULL)
        deliver(t);
    unref(t);
}

/* Among equals the first is taken, so that a light load needs few connections. */
static struct worker *least_loaded(struct http_workers *all)
{
    struct worker *best = all->workers;

    for (struct worker *w = all->workers + 1; w < all->workers + all->count; w++)
        if (w->load_bytes < best->load_bytes)
            best = w;
    return best;
}

/* Returns a transfer with a copy of the request, or NULL. */
static struct http_transfer *transfer_new(const struct http_call_request *req)
{
    static const struct http_call_ops ops = {.on_head = on_inner_head, .on_body = on_inner_body, .on_done = on_inner_done};
    struct bytes tenant = req->tenant != NULL ? bytes_of(req->tenant, strlen(req->tenant) + 1) : BYTES_NONE;
    size_t text_bytes = req->target.n + req->headers.n + tenant.n;
    struct http_transfer *t = calloc(1, sizeof *t + req->body_count * sizeof *t->pieces + text_bytes);

    if (t == NULL)
        return NULL;
    char *text = (char *)(t->pieces + req->body_count);

    t->offload = req->offload;
    t->load_bytes = req->offload->buffer_bytes;
    for (uint32_t i = 0; i < req->body_count; i++) {
        t->pieces[i] = req->body[i];
        t->load_bytes += req->body[i].n;
    }
    t->addr = *req->addr;
    t->request = *req;
    t->request.addr = &t->addr;
    t->request.body = t->pieces;
    t->request.target = keep(&text, req->target);
    t->request.headers = keep(&text, req->headers);
    t->request.tenant = tenant.n != 0 ? keep(&text, tenant).p : NULL;
    t->request.offload = NULL;
    t->request.room = offer_room;
    t->request.on_progress = on_inner_progress;
    t->request.ops = &ops;
    t->request.arg = t;
    return t;
}

int client_offload_start(struct http_call *call, const struct http_call_request *req)
{
    struct http_client *c = call->client;

    CHECK(c->workers != NULL && req->more == NULL && req->on_interim == NULL && req->deadline_ms == 0);
    struct http_transfer *t = transfer_new(req);

    if (t == NULL)
        return DFS_ENOMEM;
    t->references = 2; /* the worker's, and that of the outcome */
    t->start.run = on_start;
    t->change_silence.run = on_change_silence;
    t->outcome.run = on_outcome;
    t->owner = c->o.loop;
    t->sockets = call->peer->to;
    t->call = call;
    t->worker = least_loaded(c->workers);
    t->worker->load_bytes += t->load_bytes;

    call->state = CALL_OFFLOADED;
    call->transfer = t;
    call->silence = (struct call_silence){.timer.fn = on_poll};
    wheel_set(&c->wheel, &call->silence.timer, PROGRESS_POLL_MS);
    TAILQ_INSERT_TAIL(&c->offloaded_calls, call, link);
    loop_post(t->worker->loop, &t->start);
    return 0;
}

void client_offload_set_silence(struct http_call *call, uint32_t ms)
{
    struct http_transfer *t = call->transfer;

    t->silence_ms = ms;
    if (t->has_ended || atomic_exchange(&t->is_silence_changed, true))
        return;
    t->references++;
    loop_post(t->worker->loop, &t->change_silence);
}

static void cancel_and_wait(struct http_transfer *t)
{
    struct cancel c = {.msg.run = on_cancel, .transfer = t};

    pthread_mutex_init(&c.lock, NULL);
    pthread_cond_init(&c.done, NULL);
    t->is_cancelled = true;
    loop_post(t->worker->loop, &c.msg);
    pthread_mutex_lock(&c.lock);
    while (!c.is_done)
        pthread_cond_wait(&c.done, &c.lock);
    pthread_mutex_unlock(&c.lock);
    pthread_cond_destroy(&c.done);
    pthread_mutex_destroy(&c.lock);
}

void client_offload_detach(struct http_call *call)
{
    struct http_transfer *t = call->transfer;

    if (!t->has_outcome && !t->has_ended)
        cancel_and_wait(t);
    t->call = NULL;
    call->transfer = NULL;
    TAILQ_REMOVE(&call->client->offloaded_calls, call, link);
}

/* ---- the workers ---- */

static int start_worker(struct worker *w, const char *name, uint32_t connections_per_address)
{
    struct http_client_options o;
    int rc = loop_new(name, &w->loop);

    if (rc != 0)
        return rc;
    http_client_options_init(&o);
    o.loop = w->loop;
    o.max_per_address = connections_per_address;
    rc = http_client_new(&o, &w->client);
    return rc != 0 ? rc : loop_start(w->loop);
}

int http_workers_new(const char *name, uint32_t count, uint32_t connections_per_address, struct http_workers **out)
{
    char thread_name[LOOP_NAME_BYTES];
    int rc = 0;

    CHECK(count >= 1 && count <= HTTP_WORKERS_MAX);
    if (count == 1) {
        *out = NULL;
        return 0;
    }
    struct http_workers *all = calloc(1, sizeof *all + count * sizeof *all->workers);

    if (all == NULL)
        return DFS_ENOMEM;
    all->count = count;
    for (uint32_t i = 0; i < count && rc == 0; i++) {
        snprintf(thread_name, sizeof thread_name, "%.12s-%u", name, (i + 1) % 100);
        rc = start_worker(&all->workers[i], thread_name, connections_per_address);
    }
    if (rc == 0)
        *out = all;
    else
        http_workers_free(all);
    return rc;
}

void http_workers_free(struct http_workers *all)
{
    if (all == NULL)
        return;
    for (struct worker *w = all->workers; w < all->workers + all->count && w->loop != NULL; w++) {
        loop_stop(w->loop);
        loop_join(w->loop);
        http_client_free(w->client);
        loop_free(w->loop);
    }
    free(all);
}
