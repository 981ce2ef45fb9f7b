/* Enforces -concurrentDownloadLimitMB, the limit on the bytes of all running downloads, just before a response begins.
 *
 * A download that fits is counted until its struct read_op is released. One that does not fit is offered to another replica
 * (proxy.c), unless -readMode is local. If none serves it, the request waits in the queue of in_flight.h, and holds no other
 * resources. When its turn comes, its bytes are counted until the request closes, and the read starts over. A full queue or a
 * timeout gives 429. */
#include "volume/read/read_op.h"

#include <inttypes.h>

#include "needle/check.h"

struct read_waiter {
    struct vs_request q; /* must be first, because r->user points at it */
    struct in_flight_waiter waiter;
    struct http_req *r;
    uint64_t bytes;
    bool in; /* the wait is over, and `bytes` count toward the limit */
};

static void on_close(struct http_req *r)
{
    struct read_waiter *t = r->user;
    if (t->in)
        in_flight_give(&vs_of(r)->downloads, t->bytes);
}

/* Returns the request's waiter, or NULL if the request has never been over the limit. */
static struct read_waiter *waiter_of(struct http_req *r)
{
    struct vs_request *q = r->user;
    return q != NULL && q->on_close == on_close ? CONTAINER_OF(q, struct read_waiter, q) : NULL;
}

static void reject(struct http_req *r)
{
    const struct in_flight *f = &vs_of(r)->downloads;
    vs_reply_error(r, 429,
                   "too many requests: downloads of %" PRIu64 " bytes are in flight, the limit is %" PRIu64 " bytes; try again",
                   atomic_load(&f->bytes), f->limit_bytes);
}

static void on_turn(struct in_flight_waiter *p, int rc)
{
    struct read_waiter *t = CONTAINER_OF(p, struct read_waiter, waiter);
    t->in = rc == 0;
    if (t->r->dead)
        return;
    if (rc == 0)
        read_again(t->r);
    else
        reject(t->r);
}

void read_limit_wait(struct http_req *r)
{
    struct read_waiter *t = waiter_of(r);
    if (in_flight_wait(&vs_of(r)->downloads, &t->waiter, r, t->bytes) != 0)
        reject(r);
}

bool read_limit_acquire(struct read_op *op, uint64_t bytes)
{
    struct http_req *r = op->r;
    struct read_waiter *t = waiter_of(r);
    /* A manifest, which lists the chunks of a large blob, is not counted. Its chunks are counted where they are read, possibly on
     * this server, and the manifest must not block them. */
    if (op->head || op->mf != NULL || (t != NULL && t->in))
        return true;
    if (in_flight_try(&op->l->data->downloads, bytes)) {
        op->counted_bytes = bytes;
        return true;
    }
    server_metrics_event(&op->l->data->metrics, EVENT_DOWNLOAD_LIMIT);
    t = http_req_alloc(r, sizeof *t);
    if (t == NULL) {
        read_op_release(op);
        reject(r);
        return false;
    }
    *t = (struct read_waiter){.q = {NULL, NULL, on_close}, .waiter.turn = on_turn, .r = r, .bytes = bytes};
    r->user = t;
    if (op->l->data->node->o.read_mode != VOLUME_READ_LOCAL && proxy_to_replica(op, PROXY_BUSY))
        return false;
    read_op_release(op);
    read_limit_wait(r);
    return false;
}
