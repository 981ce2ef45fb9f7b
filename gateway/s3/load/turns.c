/* Runs a fair queue on a loop. */
#include "gateway/s3/load/turns.h"

#include "gateway/s3/load/waits.h"
#include "needle/check.h"

#define WINDOW_MAX_BYTES (UINT64_C(1) << 30)
/* The window serves many disks.  It tolerates more delay than theirs, or the busiest disk would idle the others. */
#define DELAY_MS         (4 * FAIR_DELAY_MS)
/* A transfer then goes on outside the window, so that those which wait out an outage do not stop the others. */
#define TURN_MAX_MS      3000u

static void begin_turn(struct s3_turns *q, struct s3_turn *t)
{
    TAILQ_INSERT_TAIL(&q->running, t, link);
    t->request->has_transferred = true;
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
        t->granted(t);
    }
    s3_leave(r);
}

static void serve(void *arg)
{
    struct s3_turns *q = arg;
    uint64_t now_ms = loop_now_ms(q->timer.loop);

    while (q->queue.waiting > 0) {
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
    q->is_due = false;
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

void s3_turns_init(struct s3_turns *q, struct loop *loop, uint64_t window_min_bytes)
{
    *q = (struct s3_turns){0};
    fair_queue_init(&q->queue, (struct fair_queue_options){window_min_bytes, WINDOW_MAX_BYTES, DELAY_MS});
    TAILQ_INIT(&q->running);
    loop_timer_init(&q->timer, loop, serve, q);
}

void s3_turns_release(struct s3_turns *q)
{
    loop_timer_release(&q->timer);
}
