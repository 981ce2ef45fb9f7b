/* Runs the calls of workers on an event loop of their own, where decoding and copying delay no client of the server. */
#include "volume/shards/shard_client.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/thread.h"
#include "volume/shards/holder_request.h"

/* Workers read much at a time, and from disks that they keep busy, so they wait longer than a download does. */
#define HEDGE_MS             2000u
#define STALL_MS             30000u
#define RECONSTRUCTION_BYTES (32u << 20)
/* shard_client_read() fetches this many pieces at once. */
#define READ_PIECE_BYTES     (1u << 20)
#define READ_PIECES          4u
/* A commit reads the whole file back. This allows for a busy disk. */
#define COMMIT_BASE_MS       60000u
#define COMMIT_BYTES_PER_MS  1000u
#define CHECK_EVERY_MS       200u

struct shard_client {
    struct cluster_key *cluster_key;
    struct shard_read_stats *stats;
    pthread_mutex_t lock;
    bool stopped;
    struct loop *loop; /* NULL until the first call */
    struct shard_reader *reader;
};

/* The state of one call. Loop thread. */
struct running_call {
    struct shard_batch *batch;
    struct shard_call *call;
    bool ended;
    struct shard_read read;
    struct http_call *http; /* of the other kinds */
    uint64_t received_bytes;
    int status;
};

struct shard_batch {
    struct loop_msg start, cancel;
    struct shard_client *client;
    struct shard_layout layout;
    pthread_cond_t ended;
    uint32_t count;
    uint32_t unfinished; /* calls, and a posted `cancel`; under the client's lock */
    struct running_call running[];
};

/* ---- on the loop ---- */

/* The batch may be freed as soon as nothing is unfinished. */
static void count_finished(struct shard_batch *b)
{
    struct shard_client *c = b->client;

    pthread_mutex_lock(&c->lock);
    if (--b->unfinished == 0)
        pthread_cond_signal(&b->ended);
    pthread_mutex_unlock(&c->lock);
}

static void end_call(struct running_call *x, int rc)
{
    x->call->rc = rc;
    x->ended = true;
    count_finished(x->batch);
}

static void on_read(struct shard_read *r, int rc)
{
    struct running_call *x = CONTAINER_OF(r, struct running_call, read);

    if (rc == 0)
        memcpy(x->call->buf, r->data, r->range.bytes);
    shard_read_release(r);
    end_call(x, rc);
}

static int start_read(struct running_call *x)
{
    const struct shard_call *call = x->call;

    x->read = (struct shard_read){.range = {call->shard, call->offset, call->bytes}, .flags = call->flags, .done = on_read};
    return shard_read_start(x->batch->client->reader, &x->batch->layout, &x->read);
}

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    ((struct running_call *)arg)->status = head->status;
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct running_call *x = arg;

    if (x->call->kind != SHARD_CALL_MANIFEST || x->status != 200)
        return 0;
    if (in.n > x->call->bytes - x->received_bytes)
        return DFS_ETOOBIG;
    memcpy((char *)x->call->buf + x->received_bytes, in.p, in.n);
    x->received_bytes += in.n;
    return 0;
}

static int call_error(int rc)
{
    return rc == DFS_ETOOBIG || rc == DFS_ENOMEM || rc == DFS_ECANCELLED ? rc : DFS_EUNAVAILABLE;
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct running_call *x = arg;

    rc = rc != 0 ? call_error(rc) : holder_status_error(status);
    if (rc == 0 && x->call->kind == SHARD_CALL_MANIFEST)
        x->call->bytes = x->received_bytes;
    end_call(x, rc);
}

static int start_request(struct running_call *x)
{
    static const struct http_call_ops ops = {.on_head = on_head, .on_body = on_body, .on_done = on_done};
    const struct shard_call *call = x->call;
    const struct shard_layout *layout = &x->batch->layout;
    struct shard_client *c = x->batch->client;
    char target[HOLDER_TARGET_MAX], key[CLUSTER_KEY_LINE_MAX];
    struct bytes body = bytes_of(call->buf, call->bytes);
    struct http_call_request q = {.headers = bytes_str(cluster_key_line(c->cluster_key, key)), .ops = &ops, .arg = x};

    CHECK(call->shard < SHARD_LAYOUT_MAX);
    q.addr = layout->holders[call->shard];
    if (q.addr == NULL)
        return DFS_EUNAVAILABLE;
    if (call->kind == SHARD_CALL_WRITE) {
        q.method = HTTP_PUT;
        q.target = holder_target(target, layout->id, call->shard, "?dir=%s&offset=%" PRIu64 "&volume=%" PRIu32, call->dir,
                                 call->offset, call->volume_id);
        q.body = &body;
        q.body_count = 1;
    } else if (call->kind == SHARD_CALL_COMMIT) {
        q.method = HTTP_POST;
        q.target = holder_target(target, layout->id, call->shard, "?dir=%s&length=%" PRIu64, call->dir, call->bytes);
        q.deadline_ms = (uint32_t)min_u64(COMMIT_BASE_MS + call->bytes / COMMIT_BYTES_PER_MS, UINT32_MAX);
    } else {
        q.method = HTTP_GET;
        q.target = holder_target(target, layout->id, call->shard, call->kind == SHARD_CALL_MANIFEST ? "/manifest" : "/confirm");
        q.deadline_ms = call->kind == SHARD_CALL_CONFIRM ? STALL_MS : 0;
    }
    int rc = http_call_start(shard_reader_http(c->reader), &q, &x->http);
    return rc != 0 ? call_error(rc) : 0;
}

static void start_calls(struct loop_msg *msg)
{
    struct shard_batch *b = CONTAINER_OF(msg, struct shard_batch, start);
    uint32_t count = b->count;

    for (uint32_t i = 0; i < count; i++) {
        struct running_call *x = &b->running[i];
        int rc = x->call->kind == SHARD_CALL_READ ? start_read(x) : start_request(x);
        if (rc != 0)
            end_call(x, rc);
    }
}

static void cancel_calls(struct loop_msg *msg)
{
    struct shard_batch *b = CONTAINER_OF(msg, struct shard_batch, cancel);

    for (struct running_call *x = b->running; x < b->running + b->count; x++) {
        if (x->ended)
            continue;
        if (x->call->kind == SHARD_CALL_READ)
            on_read(&x->read, DFS_ECANCELLED);
        else
            http_call_cancel(x->http);
    }
    count_finished(b);
}

/* ---- on a worker ---- */

static int start_loop_locked(struct shard_client *c)
{
    struct shard_reader_options o = {NULL, c->cluster_key, c->stats, HEDGE_MS, STALL_MS, RECONSTRUCTION_BYTES};
    int rc = loop_new("vs-shards", &o.loop);

    if (rc != 0)
        return rc;
    rc = shard_reader_new(&o, &c->reader);
    if (rc == 0)
        rc = loop_start(o.loop);
    if (rc != 0) {
        shard_reader_free(c->reader);
        c->reader = NULL;
        loop_free(o.loop);
        return rc;
    }
    c->loop = o.loop;
    return 0;
}

static void batch_free(struct shard_batch *b)
{
    pthread_cond_destroy(&b->ended);
    free(b);
}

static int post_batch(struct shard_batch *b)
{
    struct shard_client *c = b->client;

    pthread_mutex_lock(&c->lock);
    int rc = c->stopped ? DFS_ECANCELLED : c->loop == NULL ? start_loop_locked(c) : 0;
    if (rc == 0 && b->count > 0)
        loop_post(c->loop, &b->start);
    pthread_mutex_unlock(&c->lock);
    return rc;
}

int shard_batch_start(struct shard_client *c, const struct shard_layout *layout, struct shard_call *calls, uint32_t count,
                      struct shard_batch **out)
{
    struct shard_batch *b = calloc(1, sizeof *b + count * sizeof b->running[0]);
    int rc = DFS_ENOMEM;

    if (b != NULL) {
        *b = (struct shard_batch){.start.run = start_calls, .client = c, .layout = *layout, .count = count, .unfinished = count};
        pthread_cond_init(&b->ended, NULL);
        for (uint32_t i = 0; i < count; i++)
            b->running[i] = (struct running_call){.batch = b, .call = &calls[i]};
        rc = post_batch(b);
    }
    if (rc == 0) {
        *out = b;
        return 0;
    }
    for (uint32_t i = 0; i < count; i++)
        calls[i].rc = rc;
    if (b != NULL)
        batch_free(b);
    return rc;
}

int shard_batch_wait(struct shard_batch *b)
{
    struct shard_client *c = b->client;
    int rc = 0;

    pthread_mutex_lock(&c->lock);
    while (b->unfinished > 0)
        pthread_cond_wait(&b->ended, &c->lock);
    pthread_mutex_unlock(&c->lock);
    for (uint32_t i = 0; i < b->count && rc == 0; i++)
        rc = b->running[i].call->rc;
    batch_free(b);
    return rc;
}

/* Returns whether the calls have ended. */
static bool wait_briefly(struct shard_batch *b)
{
    struct shard_client *c = b->client;
    struct timespec deadline = thread_deadline(CHECK_EVERY_MS);

    pthread_mutex_lock(&c->lock);
    while (b->unfinished > 0 && thread_wait(&b->ended, &c->lock, &deadline) == 0)
        continue;
    bool ended = b->unfinished == 0;
    pthread_mutex_unlock(&c->lock);
    return ended;
}

/* A stop ends the calls by itself. */
static void post_cancel(struct shard_batch *b)
{
    struct shard_client *c = b->client;

    pthread_mutex_lock(&c->lock);
    if (!c->stopped) {
        b->unfinished++;
        b->cancel.run = cancel_calls;
        loop_post(c->loop, &b->cancel);
    }
    pthread_mutex_unlock(&c->lock);
}

int shard_batch_wait_while(struct shard_batch *b, int (*check)(void *arg), void *arg)
{
    while (!wait_briefly(b)) {
        if (check(arg) != 0) {
            post_cancel(b);
            break;
        }
    }
    return shard_batch_wait(b);
}

int shard_client_run(struct shard_client *c, const struct shard_layout *layout, struct shard_call *calls, uint32_t count)
{
    struct shard_batch *b;
    int rc = shard_batch_start(c, layout, calls, count, &b);

    return rc != 0 ? rc : shard_batch_wait(b);
}

int shard_client_read(struct shard_client *c, const struct shard_layout *layout, struct shard_range range, unsigned flags,
                      void *buf)
{
    int rc = 0;

    for (uint64_t at = 0; rc == 0 && at < range.bytes;) {
        struct shard_call calls[READ_PIECES];
        uint32_t count = 0;
        for (; count < READ_PIECES && at < range.bytes; count++) {
            uint64_t n = min_u64(READ_PIECE_BYTES, range.bytes - at);
            calls[count] =
                (struct shard_call){SHARD_CALL_READ, range.shard, range.offset + at, n, (char *)buf + at, flags, NULL, 0, 0};
            at += n;
        }
        rc = shard_client_run(c, layout, calls, count);
    }
    return rc;
}

/* ---- the client ---- */

int shard_client_new(struct cluster_key *cluster_key, struct shard_read_stats *stats, struct shard_client **out)
{
    struct shard_client *c = calloc(1, sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    c->cluster_key = cluster_key;
    c->stats = stats;
    pthread_mutex_init(&c->lock, NULL);
    *out = c;
    return 0;
}

void shard_client_stop(struct shard_client *c)
{
    if (c == NULL)
        return;
    pthread_mutex_lock(&c->lock);
    bool runs = !c->stopped && c->loop != NULL;
    c->stopped = true;
    pthread_mutex_unlock(&c->lock);
    if (!runs)
        return;
    loop_stop(c->loop);
    loop_join(c->loop);
    shard_reader_stop(c->reader);
    loop_run_posted(c->loop);
}

void shard_client_free(struct shard_client *c)
{
    if (c == NULL)
        return;
    shard_client_stop(c);
    if (c->loop != NULL) {
        shard_reader_free(c->reader);
        loop_free(c->loop);
    }
    pthread_mutex_destroy(&c->lock);
    free(c);
}
