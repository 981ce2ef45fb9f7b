/* Grants buffers to the buckets in turn, and preempts the clients that fill theirs too slowly.
 *
 * A client that has stalled is recognized only after it has had a buffer.  While preemptions occur, every second buffer therefore
 * goes to the newest request, which would otherwise wait until all stalled ones have had their turn.
 *
 * A queue has the leases of all loops, but a loop grants and preempts only its own.  It wakes the loop whose turn it is, and all
 * loops poll as long as anybody waits.  No callback runs under a lock. */
#include "gateway/s3/data/chunk_memory.h"

#include <stdatomic.h>

#include "needle/check.h"
#include "needle/err.h"

#define PREEMPT_POLL_MS 20u
#define STALLS_MS 3000u /* after a preemption */
#define PERIOD_MS       1000u /* of the pool */
#define PERIOD_MIN_MS   950u  /* a timer may fire early */

/* ---- buffers ---- */

static char *get_buffer(struct memory_budget *b, uint32_t bytes)
{
    if (bytes < POOLED_MIN_BYTES)
        return buffer_pool_get(&b->pool, bytes);
    pthread_mutex_lock(&b->pool_lock);
    char *buffer = buffer_pool_get(&b->pool, bytes);
    pthread_mutex_unlock(&b->pool_lock);
    return buffer;
}

static void put_buffer(struct chunk_memory *m, char *buffer, uint32_t bytes)
{
    struct memory_budget *b = m->budget;

    if (bytes < POOLED_MIN_BYTES) {
        buffer_pool_put(&b->pool, buffer, bytes);
        return;
    }
    pthread_mutex_lock(&b->pool_lock);
    buffer_pool_put(&b->pool, buffer, bytes);
    pthread_mutex_unlock(&b->pool_lock);
    if (!loop_timer_pending(&m->shrink))
        loop_timer_set(&m->shrink, PERIOD_MS);
}

static void shrink_pool(void *arg)
{
    struct chunk_memory *m = arg;
    struct memory_budget *b = m->budget;
    uint64_t now_ms = loop_now_ms(m->timer.loop);

    pthread_mutex_lock(&b->pool_lock);
    if (now_ms >= b->period_end_ms) {
        b->period_end_ms = now_ms + PERIOD_MIN_MS;
        buffer_pool_end_period(&b->pool, false);
    }
    bool has_surplus = buffer_pool_shrink(&b->pool), has_spares = b->pool.spare_bytes != 0;
    pthread_mutex_unlock(&b->pool_lock);
    if (has_spares)
        loop_timer_set(&m->shrink, has_surplus ? 0 : PERIOD_MS);
}

/* ---- shares ---- */

static bool fits(const struct memory_queue *q, uint64_t used_bytes, uint32_t bytes)
{
    return used_bytes == 0 || used_bytes + buffer_capacity(bytes) <= q->limit_bytes;
}

static bool reserve(struct memory_queue *q, uint32_t bytes)
{
    for (uint64_t used_bytes = q->used_bytes; fits(q, used_bytes, bytes);)
        if (atomic_compare_exchange_weak(&q->used_bytes, &used_bytes, used_bytes + buffer_capacity(bytes)))
            return true;
    return false;
}

static void unreserve(struct chunk_memory *m, const struct memory_lease *l)
{
    if (l->share != SHARE_NONE)
        m->budget->queues[l->share].used_bytes -= buffer_capacity(l->bytes);
}

/* The lease's bytes are reserved. */
static int grant(struct chunk_memory *m, struct memory_lease *l)
{
    l->buffer = get_buffer(m->budget, l->bytes);
    if (l->buffer == NULL) {
        unreserve(m, l);
        l->state = LEASE_IDLE;
        return DFS_ENOMEM;
    }
    l->state = l->preempted != NULL ? LEASE_FILLING : LEASE_HELD;
    if (l->state == LEASE_FILLING)
        TAILQ_INSERT_TAIL(&m->filling[l->share], l, link);
    return 0;
}

/* ---- queues ---- */

static struct memory_lease *first_overdue(const struct memory_lease_list *filling, uint64_t now_ms)
{
    struct memory_lease *l;

    TAILQ_FOREACH (l, filling, link)
        if (now_ms >= l->deadline_ms)
            break;
    return l;
}

static bool is_turn_of_newest(const struct memory_queue *q, uint64_t now_ms)
{
    return now_ms < q->stalls_until_ms && !q->served_newest;
}

static struct memory_lease *next_in_turn(const struct memory_queue *q, uint64_t now_ms)
{
    if (TAILQ_EMPTY(&q->waiting) || is_turn_of_newest(q, now_ms))
        return TAILQ_LAST(&q->waiting, memory_lease_list);
    return CONTAINER_OF(fair_queue_peek(&q->turns, now_ms), struct memory_lease, ticket);
}

static void leave_queue_locked(struct memory_queue *q, struct memory_lease *l)
{
    TAILQ_REMOVE(&q->waiting, l, link);
    q->waiting_count--;
}

/* Returns a lease of this loop: one that has waited and now has its reservation, or one that is filling and must be preempted. */
static struct memory_lease *choose_locked(struct chunk_memory *m, enum memory_share share)
{
    struct memory_queue *q = &m->budget->queues[share];
    uint64_t now_ms = loop_now_ms(m->timer.loop);
    struct memory_lease *l = next_in_turn(q, now_ms);

    if (l == NULL)
        return NULL;
    if (l->memory != m && fits(q, q->used_bytes, l->bytes)) {
        loop_signal_raise(&l->memory->wake);
        return NULL;
    }
    if (l->memory == m && reserve(q, l->bytes)) {
        q->served_newest = is_turn_of_newest(q, now_ms) && l != TAILQ_FIRST(&q->waiting);
        fair_queue_start(&q->turns, &l->ticket, now_ms);
        leave_queue_locked(q, l);
    } else if ((l = first_overdue(&m->filling[share], now_ms)) != NULL) {
        q->stalls_until_ms = now_ms + STALLS_MS;
    }
    return l;
}

/* A callback may start or end any lease, so each round looks at the queue afresh. */
static void serve_queue(struct chunk_memory *m, enum memory_share share)
{
    while (m->budget->queues[share].waiting_count != 0) {
        pthread_mutex_lock(&m->budget->lock);
        struct memory_lease *l = choose_locked(m, share);
        pthread_mutex_unlock(&m->budget->lock);
        if (l == NULL) {
            if (!loop_timer_pending(&m->timer))
                loop_timer_set(&m->timer, PREEMPT_POLL_MS);
            return;
        }
        if (l->state == LEASE_WAITING) {
            (void)grant(m, l);
            l->granted(l);
        } else {
            memory_lease_filled(m, l);
            l->preempted(l);
        }
    }
}

static void serve_queues(void *m)
{
    for (enum memory_share share = 0; share < SHARE_NONE; share++)
        serve_queue(m, share);
}

static void join_queue(struct chunk_memory *m, struct memory_lease *l)
{
    struct memory_queue *q = &m->budget->queues[l->share];

    l->state = LEASE_WAITING;
    l->memory = m;
    l->ticket = (struct fair_ticket){.tenant = l->tenant, .cost = l->bytes};
    pthread_mutex_lock(&m->budget->lock);
    TAILQ_INSERT_TAIL(&q->waiting, l, link);
    fair_queue_add(&q->turns, &l->ticket);
    bool is_first = q->waiting_count++ == 0;
    pthread_mutex_unlock(&m->budget->lock);
    for (struct chunk_memory *other = m->budget->users; is_first && other != NULL; other = other->next_user)
        if (other != m)
            loop_signal_raise(&other->wake);
    if (!loop_timer_pending(&m->timer))
        loop_timer_set(&m->timer, 0);
}

static void return_ticket(struct chunk_memory *m, struct memory_lease *l, bool is_abandoned)
{
    if (l->ticket.state == FAIR_IDLE)
        return;
    struct memory_queue *q = &m->budget->queues[l->share];

    pthread_mutex_lock(&m->budget->lock);
    if (l->ticket.state == FAIR_WAITING)
        leave_queue_locked(q, l);
    if (is_abandoned)
        fair_queue_abandon(&q->turns, &l->ticket, loop_now_ms(m->timer.loop));
    else
        fair_queue_remove(&q->turns, &l->ticket);
    pthread_mutex_unlock(&m->budget->lock);
}

/* ---- the interface ---- */

void memory_budget_init(struct memory_budget *b, uint64_t limit_bytes)
{
    static const unsigned eighths[] = {[SHARE_SMALL] = 1, [SHARE_LARGE] = 5, [SHARE_SLOW] = 1, [SHARE_READ] = 1};

    *b = (struct memory_budget){.pool.limit_bytes = limit_bytes};
    pthread_mutex_init(&b->lock, NULL);
    pthread_mutex_init(&b->pool_lock, NULL);
    for (size_t i = 0; i < ARRAY_LEN(b->queues); i++) {
        b->queues[i].limit_bytes = limit_bytes / 8 * eighths[i];
        TAILQ_INIT(&b->queues[i].waiting);
        fair_queue_init(&b->queues[i].turns, (struct fair_queue_options){0});
    }
}

void memory_budget_release(struct memory_budget *b)
{
    buffer_pool_release(&b->pool);
    pthread_mutex_destroy(&b->pool_lock);
    pthread_mutex_destroy(&b->lock);
}

void chunk_memory_init(struct chunk_memory *m, struct memory_budget *b, struct loop *loop)
{
    *m = (struct chunk_memory){.budget = b, .next_user = b->users};
    b->users = m;
    for (size_t i = 0; i < ARRAY_LEN(m->filling); i++)
        TAILQ_INIT(&m->filling[i]);
    loop_timer_init(&m->timer, loop, serve_queues, m);
    loop_timer_init(&m->shrink, loop, shrink_pool, m);
    loop_signal_init(&m->wake, loop, serve_queues, m);
}

void chunk_memory_release(struct chunk_memory *m)
{
    loop_signal_release(&m->wake);
    loop_timer_release(&m->timer);
    loop_timer_release(&m->shrink);
}

bool chunk_memory_has_room(const struct chunk_memory *m, enum memory_share share, uint32_t bytes)
{
    const struct memory_queue *q = &m->budget->queues[share];

    return share == SHARE_NONE || (q->waiting_count == 0 && fits(q, q->used_bytes, bytes));
}

bool chunk_memory_is_ample(const struct chunk_memory *m, enum memory_share share)
{
    const struct memory_queue *q = &m->budget->queues[share];

    return share == SHARE_NONE || (q->waiting_count == 0 && q->used_bytes < q->limit_bytes / 2);
}

void chunk_memory_claim(struct chunk_memory *m, enum memory_share share, uint32_t collection_hash)
{
    struct memory_queue *q = &m->budget->queues[share];

    pthread_mutex_lock(&m->budget->lock);
    q->claimant = collection_hash;
    q->claimed_until_ms = loop_now_ms(m->timer.loop) + MEMORY_CLAIM_MS;
    pthread_mutex_unlock(&m->budget->lock);
}

bool chunk_memory_is_claimed(struct chunk_memory *m, enum memory_share share, uint32_t collection_hash)
{
    if (share == SHARE_NONE)
        return false;
    const struct memory_queue *q = &m->budget->queues[share];

    pthread_mutex_lock(&m->budget->lock);
    bool is_claimed = loop_now_ms(m->timer.loop) < q->claimed_until_ms && q->claimant != collection_hash;
    pthread_mutex_unlock(&m->budget->lock);
    return is_claimed;
}

int memory_lease_start(struct chunk_memory *m, struct memory_lease *l)
{
    CHECK(l->state == LEASE_IDLE && l->bytes > 0);
    if (l->share == SHARE_NONE)
        return grant(m, l);
    struct memory_queue *q = &m->budget->queues[l->share];
    if (l->granted == NULL) {
        q->used_bytes += buffer_capacity(l->bytes);
    } else if (q->waiting_count != 0 || !reserve(q, l->bytes)) {
        join_queue(m, l);
        return DFS_EAGAIN;
    }
    return grant(m, l);
}

void memory_lease_filled(struct chunk_memory *m, struct memory_lease *l)
{
    if (l->state != LEASE_FILLING)
        return;
    TAILQ_REMOVE(&m->filling[l->share], l, link);
    l->state = LEASE_HELD;
}

void memory_lease_abandon(struct chunk_memory *m, struct memory_lease *l)
{
    return_ticket(m, l, true);
}

void memory_lease_end(struct chunk_memory *m, struct memory_lease *l)
{
    memory_lease_filled(m, l);
    return_ticket(m, l, false);
    if (l->state == LEASE_IDLE)
        return;
    if (l->state != LEASE_WAITING) {
        put_buffer(m, l->buffer, l->bytes);
        unreserve(m, l);
        l->buffer = NULL;
    }
    l->state = LEASE_IDLE;
    if (l->share != SHARE_NONE && m->budget->queues[l->share].waiting_count != 0)
        loop_timer_set(&m->timer, 0);
}
