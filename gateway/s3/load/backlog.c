/* A loop is short of CPU if its steps are long.  Each step then starts one batch of requests, whose size follows the
 * length of the last step.  Requests that wait for disks or clients make no step longer, so they hold nobody back. */
#include "gateway/s3/load/backlog.h"

#include <stdlib.h>

#include "gateway/s3/load/waits.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/load/fair_queue.h"
#include "net/sys/clock.h"

#define STARTING_MS  20u /* for which a step may start requests */
#define LONG_STEP_MS 50u
#define BATCH_MIN    8u
#define BATCH_MAX    1024u

struct s3_backlog {
    struct fair_queue queue; /* only its order is used */
    struct loop_timer timer;
    uint32_t batch;
    uint64_t batch_ms; /* when the last one began */
};

/* In the arena of its request. */
struct held_request {
    struct s3_cleanup cleanup;
    struct fair_ticket ticket;
    struct s3_request *request;
    s3_step *next;
};

static void withdraw(struct s3_cleanup *cleanup)
{
    struct held_request *h = CONTAINER_OF(cleanup, struct held_request, cleanup);
    struct s3_gateway *g = h->request->gateway;

    if (h->ticket.state == FAIR_WAITING)
        s3_queue_leave(h->request);
    if (s3_has_timed_out(h->request))
        fair_queue_abandon(&g->backlog->queue, &h->ticket, loop_now_ms(g->loop));
    else
        fair_queue_remove(&g->backlog->queue, &h->ticket);
}

/* The ticket runs until the request ends, because a client that times out later also shows that the wait is too long. */
static void start_next(struct s3_backlog *b)
{
    struct held_request *h = CONTAINER_OF(fair_queue_peek(&b->queue, b->batch_ms), struct held_request, ticket);
    struct s3_request *r = h->request;

    fair_queue_start(&b->queue, &h->ticket, b->batch_ms);
    s3_queue_leave(r);
    s3_enter(r);
    if (!s3_has_ended(r) && !s3_drop_if_timed_out(r))
        h->next(r);
    s3_leave(r);
}

static void start_batch(void *arg)
{
    struct s3_backlog *b = arg;
    uint64_t now_ms = clock_mono_ms();

    if (now_ms - b->batch_ms >= LONG_STEP_MS)
        b->batch = (uint32_t)max_u64(b->batch / 2, BATCH_MIN);
    else
        b->batch = (uint32_t)min_u64(b->batch + BATCH_MIN, BATCH_MAX);
    b->batch_ms = now_ms;
    for (uint32_t i = 0; i < b->batch && b->queue.waiting > 0 && clock_mono_ms() < now_ms + STARTING_MS; i++)
        start_next(b);
    if (b->queue.waiting > 0)
        loop_timer_set(&b->timer, 0);
}

void s3_await_cpu(struct s3_request *r, s3_step *next)
{
    struct s3_backlog *b = r->gateway->backlog;
    uint64_t step_ms = loop_now_ms(r->gateway->loop);

    if (b->queue.waiting == 0 && clock_mono_ms() < step_ms + STARTING_MS) {
        next(r);
        return;
    }
    struct held_request *h = s3_alloc(r, sizeof *h);

    if (h == NULL)
        return;
    *h = (struct held_request){.cleanup.run = withdraw, .request = r, .next = next};
    /* A read is not authorized yet, and strangers must not use up the turns of a bucket's keys. */
    h->ticket.tenant = tenant_id(r->tenant) + (r->signer == NULL);
    h->ticket.cost = FAIR_SEEK_COST + min_u64(r->http->head.content_length, S3_CHUNK_BYTES);
    s3_add_cleanup(r, &h->cleanup);
    s3_queue_enter(r);
    fair_queue_add(&b->queue, &h->ticket);
    if (b->queue.waiting == 1) {
        b->batch_ms = step_ms;
        loop_timer_set(&b->timer, 0);
    }
}

int s3_backlog_new(struct loop *loop, struct s3_backlog **out)
{
    struct s3_backlog *b = calloc(1, sizeof *b);

    if (b == NULL)
        return DFS_ENOMEM;
    fair_queue_init(&b->queue, (struct fair_queue_options){0});
    loop_timer_init(&b->timer, loop, start_batch, b);
    *out = b;
    return 0;
}

void s3_backlog_free(struct s3_backlog *b)
{
    if (b == NULL)
        return;
    loop_timer_release(&b->timer);
    free(b);
}
