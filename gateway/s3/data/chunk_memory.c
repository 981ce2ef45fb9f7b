/* Grants buffers in the order of arrival, and preempts the clients that fill theirs too slowly.
 *
 * A client that has stalled is recognized only after it has had a buffer.  While preemptions occur, every second buffer therefore
 * goes to the newest request, which would otherwise wait until all stalled ones have had their turn. */
#include "gateway/s3/data/chunk_memory.h"

#include "needle/check.h"
#include "needle/err.h"

#define PREEMPT_POLL_MS 20u
#define STALLS_MS 3000u /* after a preemption */

static bool fits(const struct memory_queue *q, uint32_t bytes)
{
    return q->used_bytes == 0 || q->used_bytes + buffer_capacity(bytes) <= q->limit_bytes;
}

static int grant(struct chunk_memory *m, struct memory_lease *l)
{
    struct memory_queue *q = &m->queues[l->share];

    l->buffer = buffer_pool_get(&m->pool, l->bytes);
    if (l->buffer == NULL) {
        l->state = LEASE_IDLE;
        return DFS_ENOMEM;
    }
    q->used_bytes += buffer_capacity(l->bytes);
    l->state = l->preempted != NULL ? LEASE_FILLING : LEASE_HELD;
    if (l->state == LEASE_FILLING)
        TAILQ_INSERT_TAIL(&q->filling, l, link);
    return 0;
}

static struct memory_lease *first_overdue(const struct memory_queue *q, uint64_t now_ms)
{
    struct memory_lease *l;

    TAILQ_FOREACH(l, &q->filling, link)
        if (now_ms >= l->deadline_ms)
            break;
    return l;
}

static struct memory_lease *next_in_turn(const struct memory_queue *q, uint64_t now_ms)
{
    return now_ms < q->stalls_until_ms && !q->served_newest ? TAILQ_LAST(&q->waiting, memory_lease_list) : TAILQ_FIRST(&q->waiting);
}

/* A callback may start or end any lease, so each round looks at the queue afresh. */
static void serve_queue(struct chunk_memory *m, struct memory_queue *q)
{
    uint64_t now_ms = loop_now_ms(m->timer.loop);
    struct memory_lease *l;

    while ((l = next_in_turn(q, now_ms)) != NULL) {
        if (fits(q, l->bytes)) {
            q->served_newest = l != TAILQ_FIRST(&q->waiting);
            TAILQ_REMOVE(&q->waiting, l, link);
            (void)grant(m, l);
            l->granted(l);
        } else if ((l = first_overdue(q, now_ms)) != NULL) {
            q->stalls_until_ms = now_ms + STALLS_MS;
            memory_lease_filled(m, l);
            l->preempted(l);
        } else {
            if (!loop_timer_pending(&m->timer))
                loop_timer_set(&m->timer, PREEMPT_POLL_MS);
            return;
        }
    }
}

static void on_timer(void *arg)
{
    struct chunk_memory *m = arg;

    for (size_t i = 0; i < ARRAY_LEN(m->queues); i++)
        serve_queue(m, &m->queues[i]);
}

void chunk_memory_init(struct chunk_memory *m, struct loop *loop, uint64_t limit_bytes)
{
    static const unsigned eighths[] = {[SHARE_SMALL] = 1, [SHARE_LARGE] = 5, [SHARE_SLOW] = 1, [SHARE_READ] = 1};

    buffer_pool_init(&m->pool, loop, limit_bytes);
    for (size_t i = 0; i < ARRAY_LEN(m->queues); i++) {
        struct memory_queue *q = &m->queues[i];

        *q = (struct memory_queue){.limit_bytes = i == SHARE_NONE ? UINT64_MAX : limit_bytes / 8 * eighths[i]};
        TAILQ_INIT(&q->waiting);
        TAILQ_INIT(&q->filling);
    }
    loop_timer_init(&m->timer, loop, on_timer, m);
}

void chunk_memory_release(struct chunk_memory *m)
{
    loop_timer_release(&m->timer);
    buffer_pool_release(&m->pool);
}

bool chunk_memory_has_room(const struct chunk_memory *m, enum memory_share share, uint32_t bytes)
{
    return TAILQ_EMPTY(&m->queues[share].waiting) && fits(&m->queues[share], bytes);
}

bool chunk_memory_is_ample(const struct chunk_memory *m, enum memory_share share)
{
    return TAILQ_EMPTY(&m->queues[share].waiting) && m->queues[share].used_bytes < m->queues[share].limit_bytes / 2;
}

int memory_lease_start(struct chunk_memory *m, struct memory_lease *l)
{
    CHECK(l->state == LEASE_IDLE && l->bytes > 0);
    if (chunk_memory_has_room(m, l->share, l->bytes))
        return grant(m, l);
    l->state = LEASE_WAITING;
    TAILQ_INSERT_TAIL(&m->queues[l->share].waiting, l, link);
    if (!loop_timer_pending(&m->timer))
        loop_timer_set(&m->timer, 0);
    return DFS_EAGAIN;
}

void memory_lease_filled(struct chunk_memory *m, struct memory_lease *l)
{
    if (l->state != LEASE_FILLING)
        return;
    TAILQ_REMOVE(&m->queues[l->share].filling, l, link);
    l->state = LEASE_HELD;
}

void memory_lease_end(struct chunk_memory *m, struct memory_lease *l)
{
    struct memory_queue *q = &m->queues[l->share];

    memory_lease_filled(m, l);
    if (l->state == LEASE_IDLE)
        return;
    if (l->state == LEASE_WAITING) {
        TAILQ_REMOVE(&q->waiting, l, link);
    } else {
        buffer_pool_put(&m->pool, l->buffer, l->bytes);
        q->used_bytes -= buffer_capacity(l->bytes);
        l->buffer = NULL;
    }
    l->state = LEASE_IDLE;
    if (!TAILQ_EMPTY(&q->waiting))
        loop_timer_set(&m->timer, 0);
}
