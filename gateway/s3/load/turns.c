/* Runs a fair queue on a loop. */
#include "gateway/s3/load/turns.h"

#include <stdlib.h>

#include "gateway/s3/load/waits.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define WINDOW_MAX_BYTES (UINT64_C(1) << 30)
/* The window serves many disks.  It tolerates more delay than theirs, or the busiest disk would idle the others. */
#define DELAY_MS         (4 * FAIR_DELAY_MS)
/* A transfer then goes on outside the window, so that those which wait out an outage do not stop the others. */
#define TURN_MAX_MS      3000u

#define STARTING_MS          20u /* for which a step of the loop may start requests */
#define LONG_STEP_MS         50u
#define CPU_WINDOW_MIN_BYTES (UINT64_C(8) * FAIR_SEEK_COST)
#define CPU_WINDOW_MAX_BYTES (UINT64_C(1024) * FAIR_SEEK_COST)

static void begin_turn(struct s3_turns *q, struct s3_turn *t)
{
    TAILQ_INSERT_TAIL(&q->running, t, link);
    t->request->has_transferred |= !q->is_for_cpu;
}

static void grant(struct s3_turns *q, struct s3_turn *t, uint64_t now_ms)
{
    struct s3_request *r = t->request;

    s3_enter(r);
    if (s3_drop_if_timed_out(r)) {
        s3_turn_cancel(q, t);
    } else {
        s3_queue_leave(r);
        fair_queue_start(&q->queue, &t->ticket, now_ms);
        begin_turn(q, t);
        q->is_granting = true;
        t->granted(t);
        q->is_granting = false;
    }
    s3_leave(r);
}

/* A turn for the CPU lasts for one step of the loop, so the window follows the length of the steps.  Requests that wait for disks
 * or clients make no step longer, so they hold nobody back. */
static void serve(void *arg)
{
    struct s3_turns *q = arg;
    uint64_t now_ms = loop_now_ms(q->timer.loop);
    uint64_t until_ms = clock_mono_ms() + STARTING_MS;

    while (q->is_for_cpu && !TAILQ_EMPTY(&q->running))
        s3_turn_done(q, TAILQ_FIRST(&q->running));
    while (q->queue.waiting > 0 && (!q->is_for_cpu || clock_mono_ms() < until_ms)) {
        struct fair_ticket *next = fair_queue_peek(&q->queue, now_ms);
        struct s3_turn *oldest = TAILQ_FIRST(&q->running);

        if (fair_queue_has_room(&q->queue, next)) {
            grant(q, CONTAINER_OF(next, struct s3_turn, ticket), now_ms);
        } else if (now_ms >= oldest->ticket.started_ms + TURN_MAX_MS) {
            s3_turn_done(q, oldest);
        } else {
            loop_timer_set(&q->timer, oldest->ticket.started_ms + TURN_MAX_MS - now_ms);
            break;
        }
    }
    q->is_due = q->is_for_cpu && q->queue.waiting + q->queue.running > 0;
    if (q->is_due)
        loop_timer_set(&q->timer, 0);
}

void s3_turns_grant_all(struct s3_turns *q)
{
    uint64_t now_ms = loop_now_ms(q->timer.loop);

    while (q->queue.waiting > 0)
        grant(q, CONTAINER_OF(fair_queue_peek(&q->queue, now_ms), struct s3_turn, ticket), now_ms);
}

static void serve_soon(struct s3_turns *q)
{
    if (q->queue.waiting == 0 || q->is_due)
        return;
    q->is_due = true;
    loop_timer_set(&q->timer, 0);
}

/* Requests that have begun go first only while clients time out.  Otherwise long ones would starve the new ones. */
bool s3_turn_take(struct s3_turns *q, struct s3_turn *t, uint32_t bytes)
{
    struct s3_request *r = t->request;
    uint64_t now_ms = loop_now_ms(q->timer.loop);

    if (bytes < HTTP_LARGE_CALL_BYTES) {
        r->has_transferred = true;
        return true;
    }
    t->ticket.tenant = tenant_id(r->tenant);
    t->ticket.cost = bytes + FAIR_SEEK_COST;
    t->ticket.is_continued = r->has_transferred && t->ticket.tenant == q->hurried_tenant && now_ms < q->hurried_until_ms;
    fair_queue_add(&q->queue, &t->ticket);
    if (q->queue.waiting == 1 && fair_queue_next(&q->queue, now_ms) != NULL) {
        begin_turn(q, t);
        return true;
    }
    s3_queue_enter(r);
    serve_soon(q);
    return false;
}

void s3_turn_done(struct s3_turns *q, struct s3_turn *t)
{
    if (t->ticket.state == FAIR_IDLE)
        return;
    TAILQ_REMOVE(&q->running, t, link);
    fair_queue_done(&q->queue, &t->ticket, loop_now_ms(q->timer.loop));
    serve_soon(q);
}

void s3_turn_cancel(struct s3_turns *q, struct s3_turn *t)
{
    if (t->ticket.state == FAIR_IDLE)
        return;
    uint64_t now_ms = loop_now_ms(q->timer.loop);

    if (t->ticket.state == FAIR_RUNNING)
        TAILQ_REMOVE(&q->running, t, link);
    else
        s3_queue_leave(t->request);
    if (s3_has_timed_out(t->request)) {
        q->hurried_tenant = t->ticket.tenant;
        q->hurried_until_ms = now_ms + FAIR_NEWEST_FIRST_MS;
        fair_queue_abandon(&q->queue, &t->ticket, now_ms);
    } else {
        fair_queue_remove(&q->queue, &t->ticket);
    }
    serve_soon(q);
}

void s3_turns_note_timeout(struct s3_turns *q, uint64_t tenant)
{
    fair_queue_note_timeout(&q->queue, tenant, loop_now_ms(q->timer.loop));
}

static void init(struct s3_turns *q, struct loop *loop, struct fair_queue_options options)
{
    *q = (struct s3_turns){0};
    fair_queue_init(&q->queue, options);
    TAILQ_INIT(&q->running);
    loop_timer_init(&q->timer, loop, serve, q);
}

void s3_turns_init(struct s3_turns *q, struct loop *loop, uint64_t window_min_bytes)
{
    init(q, loop,
         (struct fair_queue_options){.window_min = window_min_bytes, .window_max = WINDOW_MAX_BYTES, .delay_ms = DELAY_MS});
}

void s3_turns_release(struct s3_turns *q)
{
    loop_timer_release(&q->timer);
}

/* ---- new requests ---- */

/* In the arena of its request. */
struct held_request {
    struct s3_cleanup cleanup;
    struct s3_turn turn;
    s3_step *next;
};

static void start_held(struct s3_turn *t)
{
    if (!s3_has_ended(t->request))
        CONTAINER_OF(t, struct held_request, turn)->next(t->request);
}

/* A client that times out after its turn also shows that the wait is too long.  A request that ends in the step in which it has
 * begun does not show how long that step is. */
static void end_held(struct s3_cleanup *cleanup)
{
    struct s3_turn *t = &CONTAINER_OF(cleanup, struct held_request, cleanup)->turn;
    struct s3_gateway *g = t->request->gateway;

    if (s3_has_timed_out(t->request))
        s3_turns_note_timeout(g->cpu_turns, t->ticket.tenant);
    if (s3_turn_is_running(t) && loop_now_ms(g->loop) > t->ticket.started_ms)
        s3_turn_done(g->cpu_turns, t);
    else
        s3_turn_cancel(g->cpu_turns, t);
}

void s3_await_cpu(struct s3_request *r, s3_step *next)
{
    struct s3_turns *q = r->gateway->cpu_turns;

    if (q->queue.waiting == 0 && clock_mono_ms() < loop_now_ms(q->timer.loop) + STARTING_MS) {
        next(r);
        return;
    }
    struct held_request *h = s3_alloc(r, sizeof *h);

    if (h == NULL)
        return;
    *h = (struct held_request){.cleanup.run = end_held, .turn = {.request = r, .granted = start_held}, .next = next};
    /* A read is not authorized yet, and strangers must not use up the turns of a bucket's keys. */
    h->turn.ticket.tenant = tenant_id(r->tenant) + (r->signer == NULL);
    h->turn.ticket.cost = FAIR_SEEK_COST + min_u64(r->http->head.content_length, S3_CHUNK_BYTES);
    s3_add_cleanup(r, &h->cleanup);
    fair_queue_add(&q->queue, &h->turn.ticket);
    s3_queue_enter(r);
    serve_soon(q);
}

bool s3_may_use_cpu(struct s3_request *r)
{
    struct s3_turns *q = r->gateway->cpu_turns;
    uint64_t step_ms = loop_now_ms(q->timer.loop);

    if (q->is_granting)
        return true;
    if (q->late_step_ms == step_ms)
        return clock_mono_ms() < q->late_until_ms;
    q->late_step_ms = step_ms;
    q->late_until_ms = clock_mono_ms() + STARTING_MS;
    return true;
}

int s3_cpu_turns_new(struct loop *loop, struct s3_turns **out)
{
    const struct fair_queue_options options = {
        .window_min = CPU_WINDOW_MIN_BYTES, .window_max = CPU_WINDOW_MAX_BYTES, .delay_ms = LONG_STEP_MS, .has_no_latency = true};
    struct s3_turns *q = malloc(sizeof *q);

    if (q == NULL)
        return DFS_ENOMEM;
    init(q, loop, options);
    q->is_for_cpu = true;
    *out = q;
    return 0;
}

void s3_cpu_turns_free(struct s3_turns *q)
{
    if (q != NULL)
        s3_turns_release(q);
    free(q);
}
