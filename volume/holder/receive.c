/* Serves the PUT requests that write a new shard file, and the POST that commits it. */
#include <string.h>

#include "needle/err.h"
#include "volume/holder/request.h"

/* ---- PUT: the body is collected in a chunk, which is written whenever it is full ---- */

static int write_chunk(struct holder_request *q)
{
    int rc = store_shard_write(q->holder->deps.store, q->place, q->offset, bytes_of(q->chunk, q->filled), q->volume_id);

    metric_add(&q->holder->received_bytes, q->filled);
    q->offset += q->filled;
    q->filled = 0;
    return rc;
}

static void reply_result(struct holder_request *q)
{
    if (q->rc == 0)
        vs_reply_empty(q->r, 204);
    else
        holder_request_fail(q, q->rc);
}

static void finish_with(struct holder_request *q, int (*run)(struct holder_request *q))
{
    q->resume = reply_result;
    int rc = holder_request_work(q, run);
    if (rc != DFS_EAGAIN)
        holder_request_fail(q, rc);
}

static void resume_body(struct holder_request *q)
{
    if (q->rc == 0)
        http_req_resume(q->r);
    else
        holder_request_fail(q, q->rc);
}

/* A full chunk is written only when more bytes come, so that the body never ends while a thread has the chunk. */
static int on_body(struct http_req *r, struct bytes in, size_t *taken)
{
    struct holder_request *q = r->user;
    int rc = holder_request_get_chunk(q);

    *taken = 0;
    if (rc == 0) {
        *taken = (size_t)min_u64(in.n, CHUNK_BYTES - q->filled);
        memcpy(q->chunk + q->filled, in.p, *taken);
        q->filled += *taken;
        rc = *taken < in.n ? holder_request_work(q, write_chunk) : 0;
    }
    if (rc != 0 && rc != DFS_EAGAIN)
        holder_request_fail(q, rc);
    return rc;
}

static void on_end(struct http_req *r)
{
    finish_with(r->user, write_chunk);
}

static size_t offer_room(struct http_req *r, void **p)
{
    struct holder_request *q = r->user;

    if (q->chunk == NULL)
        return 0;
    *p = q->chunk + q->filled;
    return CHUNK_BYTES - q->filled;
}

static size_t take_filled(struct http_req *r, size_t n)
{
    struct holder_request *q = r->user;

    q->filled += n;
    return n;
}

void holder_receive(struct holder_request *parsed)
{
    static const struct http_direct direct = {offer_room, take_filled};
    struct holder_request *q = holder_request_keep(parsed);

    if (q == NULL)
        return;
    q->base.on_body = on_body;
    q->base.on_end = on_end;
    q->resume = resume_body;
    q->r->direct = &direct;
}

/* ---- POST ---- */

/* The sender is waiting, and has paced the transfer by its own budget. */
static int check_running(void *holder, uint64_t)
{
    const struct holder *h = holder;

    return atomic_load(&h->deps.node->stopping) ? DFS_EUNAVAILABLE : 0;
}

static int run_commit(struct holder_request *q)
{
    holder_keep_key(q->holder);
    return store_shard_commit(q->holder->deps.store, q->place, q->length, 0, (struct shard_pace){check_running, q->holder});
}

void holder_commit(struct holder_request *parsed)
{
    if (parsed->length == 0) {
        vs_reply_error(parsed->r, 400, "length must be that of the shard with its manifest");
        return;
    }
    struct holder_request *q = holder_request_keep(parsed);
    if (q != NULL)
        finish_with(q, run_commit);
}
