/* Orders tenants by their start tags, and adapts the window to the time that service takes.
 *
 * The virtual time is the highest start tag that has been served.  Serving a ticket advances its tenant's tag by the
 * cost, and a tenant that begins to wait starts no earlier than the virtual time, so nobody saves up turns.  A tenant
 * without tickets is remembered until the virtual time reaches its tag, or it could escape the cost by pausing. */
#include "net/load/fair_queue.h"

#include <stdlib.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "net/load/delay_window.h"

#define BASELINE_MS 10000u

void fair_queue_init(struct fair_queue *q, struct fair_queue_options options)
{
    CHECK(options.window_min <= options.window_max);
    *q = (struct fair_queue){.options = options, .window = options.window_min};
    TAILQ_INIT(&q->backlogged);
    TAILQ_INIT(&q->idle);
    TAILQ_INIT(&q->shared.tickets);
}

/* ---- tenants ---- */

static bool is_idle(const struct fair_queue *q, const struct fair_flow *f)
{
    return f != &q->shared && f->running == 0 && TAILQ_EMPTY(&f->tickets);
}

static void forget_idle_flows(struct fair_queue *q)
{
    bool is_empty = q->waiting == 0 && q->running == 0;
    struct fair_flow *next;

    for (struct fair_flow *f = TAILQ_FIRST(&q->idle); f != NULL; f = next) {
        if (!is_empty && f->start_tag > q->virtual_time && q->flow_count < FAIR_TENANTS_MAX)
            return;
        next = TAILQ_NEXT(f, link);
        TAILQ_REMOVE(&q->idle, f, link);
        LIST_REMOVE(f, bucket_link);
        q->flow_count--;
        free(f);
    }
}

static struct fair_flow *find_flow(const struct fair_queue *q, uint64_t tenant)
{
    struct fair_flow *f;

    LIST_FOREACH (f, &q->buckets[tenant % FAIR_BUCKETS], bucket_link) {
        if (f->tenant == tenant)
            return f;
    }
    return NULL;
}

/* Returns the tenant's flow, which is not in the idle list. */
static struct fair_flow *take_flow(struct fair_queue *q, uint64_t tenant)
{
    struct fair_flow *f = find_flow(q, tenant);

    if (f != NULL) {
        if (is_idle(q, f))
            TAILQ_REMOVE(&q->idle, f, link);
        return f;
    }
    forget_idle_flows(q);
    if (q->flow_count < FAIR_TENANTS_MAX)
        f = calloc(1, sizeof *f);
    if (f == NULL)
        return &q->shared;
    f->tenant = tenant;
    TAILQ_INIT(&f->tickets);
    LIST_INSERT_HEAD(&q->buckets[tenant % FAIR_BUCKETS], f, bucket_link);
    q->flow_count++;
    return f;
}

/* The search begins at the end, where a tenant that has just been served usually belongs. */
static void join_backlog(struct fair_queue *q, struct fair_flow *f)
{
    struct fair_flow *before = TAILQ_LAST(&q->backlogged, fair_flows);

    while (before != NULL && before->start_tag > f->start_tag)
        before = TAILQ_PREV(before, fair_flows, link);
    if (before == NULL)
        TAILQ_INSERT_HEAD(&q->backlogged, f, link);
    else
        TAILQ_INSERT_AFTER(&q->backlogged, before, f, link);
    q->waiting_tenants++;
}

static void leave_backlog(struct fair_queue *q, struct fair_flow *f)
{
    TAILQ_REMOVE(&q->backlogged, f, link);
    q->waiting_tenants--;
}

/* ---- the window ---- */

static struct fair_baseline *baseline_of(struct fair_queue *q, uint64_t cost)
{
    uint32_t size_class = 0;

    while (size_class + 1 < FAIR_SIZE_CLASSES && cost >= (UINT64_C(2) * FAIR_SEEK_COST) << size_class)
        size_class++;
    return &q->baselines[size_class];
}

/* Only a ticket without competition raises the baseline.  Otherwise the delay that the window causes would become part
 * of it, and grow for as long as the load lasts. */
static void adjust_window(struct fair_queue *q, const struct fair_ticket *t, uint64_t now_ms)
{
    struct fair_baseline *baseline = baseline_of(q, t->cost);
    uint64_t service_ms = now_ms - min_u64(now_ms, t->started_ms);
    bool may_rise = !q->options.has_no_latency && t->had_no_competition && now_ms >= baseline->expires_ms;
    /* An owner that starts little at a time has waiters although the window is idle.  If that grew, it would be slow to shrink. */
    bool is_in_use = !q->options.has_no_latency || 2 * q->running_cost >= q->window;

    if (service_ms <= baseline->service_ms || may_rise)
        *baseline = (struct fair_baseline){service_ms, now_ms + BASELINE_MS};
    q->window = window_adjusted(q->window, (struct window_rule){q->options.window_min, q->options.window_max, q->options.delay_ms},
                                (struct window_sample){t->cost, service_ms - baseline->service_ms, q->waiting > 0 && is_in_use});
}

bool fair_queue_has_room(const struct fair_queue *q, const struct fair_ticket *t)
{
    if (q->running < FAIR_RUNNING_MIN || q->running_cost < q->window)
        return true;
    /* A light tenant need not wait until a request of another one ends. */
    return t->flow->running == 0 && q->running_cost / 2 < q->window;
}

/* ---- tickets ---- */

void fair_queue_add(struct fair_queue *q, struct fair_ticket *t)
{
    CHECK(t->state == FAIR_IDLE);
    struct fair_flow *f = take_flow(q, t->tenant);
    struct fair_ticket *next = t->is_continued ? TAILQ_FIRST(&f->tickets) : NULL;

    if (TAILQ_EMPTY(&f->tickets)) {
        f->start_tag = max_u64(f->start_tag, q->virtual_time);
        join_backlog(q, f);
    }
    while (next != NULL && next->is_continued)
        next = TAILQ_NEXT(next, link);
    if (next == NULL)
        TAILQ_INSERT_TAIL(&f->tickets, t, link);
    else
        TAILQ_INSERT_BEFORE(next, t, link);
    t->flow = f;
    t->state = FAIR_WAITING;
    q->waiting++;
}

struct fair_ticket *fair_queue_peek(const struct fair_queue *q, uint64_t now_ms)
{
    struct fair_flow *f = TAILQ_FIRST(&q->backlogged);

    if (f == NULL)
        return NULL;
    struct fair_ticket *first = TAILQ_FIRST(&f->tickets);

    if (first->is_continued || now_ms >= f->newest_first_until_ms)
        return first;
    return TAILQ_LAST(&f->tickets, fair_tickets);
}

void fair_queue_start(struct fair_queue *q, struct fair_ticket *t, uint64_t now_ms)
{
    struct fair_flow *f = t->flow;

    CHECK(t->state == FAIR_WAITING);
    TAILQ_REMOVE(&f->tickets, t, link);
    q->waiting--;
    q->virtual_time = max_u64(q->virtual_time, f->start_tag);
    leave_backlog(q, f);
    f->start_tag += t->cost;
    if (!TAILQ_EMPTY(&f->tickets))
        join_backlog(q, f);

    t->state = FAIR_RUNNING;
    t->started_ms = now_ms;
    t->had_no_competition = q->running < FAIR_RUNNING_MIN || q->running_cost < q->options.window_min;
    f->running++;
    q->running++;
    q->running_cost += t->cost;
}

struct fair_ticket *fair_queue_next(struct fair_queue *q, uint64_t now_ms)
{
    struct fair_ticket *t = fair_queue_peek(q, now_ms);

    if (t == NULL || !fair_queue_has_room(q, t))
        return NULL;
    fair_queue_start(q, t, now_ms);
    return t;
}

void fair_queue_remove(struct fair_queue *q, struct fair_ticket *t)
{
    struct fair_flow *f = t->flow;

    if (t->state == FAIR_IDLE)
        return;
    if (t->state == FAIR_RUNNING) {
        f->running--;
        q->running--;
        q->running_cost -= t->cost;
    } else {
        TAILQ_REMOVE(&f->tickets, t, link);
        q->waiting--;
        if (TAILQ_EMPTY(&f->tickets))
            leave_backlog(q, f);
    }
    t->state = FAIR_IDLE;
    t->flow = NULL;
    if (is_idle(q, f))
        TAILQ_INSERT_TAIL(&q->idle, f, link);
    forget_idle_flows(q);
}

void fair_queue_done(struct fair_queue *q, struct fair_ticket *t, uint64_t now_ms)
{
    CHECK(t->state == FAIR_RUNNING);
    adjust_window(q, t, now_ms);
    fair_queue_remove(q, t);
}

void fair_queue_abandon(struct fair_queue *q, struct fair_ticket *t, uint64_t now_ms)
{
    if (t->state != FAIR_IDLE)
        t->flow->newest_first_until_ms = now_ms + FAIR_NEWEST_FIRST_MS;
    fair_queue_remove(q, t);
}

void fair_queue_note_timeout(struct fair_queue *q, uint64_t tenant, uint64_t now_ms)
{
    struct fair_flow *f = find_flow(q, tenant);

    if (f != NULL)
        f->newest_first_until_ms = now_ms + FAIR_NEWEST_FIRST_MS;
}
