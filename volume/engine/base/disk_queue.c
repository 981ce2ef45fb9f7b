/* Implements the queue in front of a disk (disk_queue.h).  A *turn* is one request's permission to use the disk.  The fair queue
 * (net/load/fair_queue.h) only chooses the order of the turns.  This file puts a lock around it, starts the turns that it admits
 * after each change, and notes whether the disk makes progress. */
#include "volume/engine/base/disk_queue.h"

#include "needle/bytes.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/thread.h"

/* A client that leaves after waiting this long counts as having timed out, and the fair queue then serves its tenant's newest
 * requests first.  A client that leaves sooner has merely changed its mind, as a reader does when it seeks. */
#define IMPATIENT_MS    500u
/* Background work waits at most this long at a disk that serves nobody, because the other requests may be waiting for that work. */
#define PASS_SILENCE_MS 1000u
/* A turn that takes so many times as long as the slowest recent one probably hangs. */
#define OVERDUE_FACTOR  4u
/* Each turn that ends lowers slowest_ms by this fraction (1/n), so that an old peak is forgotten. */
#define SLOWEST_DECAY   16u

void disk_queue_init(struct disk_queue *q, struct fair_queue_options options)
{
    *q = (struct disk_queue){.is_draining = false};
    pthread_mutex_init(&q->lock, NULL);
    pthread_cond_init(&q->passed, NULL);
    fair_queue_init(&q->fair, options);
}

void disk_queue_release(struct disk_queue *q)
{
    pthread_cond_destroy(&q->passed);
    pthread_mutex_destroy(&q->lock);
}

/* Starts the waiting turns that the fair queue admits now.  `own` is the caller's turn, whose start() is not called.  A turn
 * without start() belongs to a thread that waits in disk_queue_pass().  That thread is woken, and its turn does not count as
 * running. */
static void dispatch_locked(struct disk_queue *q, const struct disk_turn *own, uint64_t now_ms)
{
    struct fair_ticket *t;

    while ((t = fair_queue_peek(&q->fair, now_ms)) != NULL) {
        struct disk_turn *turn = CONTAINER_OF(t, struct disk_turn, ticket);
        bool passes = turn->start == NULL;

        if (!passes && !q->is_draining && !fair_queue_has_room(&q->fair, t))
            return;
        fair_queue_start(&q->fair, t, now_ms);
        if (passes) {
            fair_queue_remove(&q->fair, t);
            pthread_cond_broadcast(&q->passed);
        } else if (turn != own) {
            turn->start(turn);
        }
    }
}

void disk_queue_drain(struct disk_queue *q)
{
    pthread_mutex_lock(&q->lock);
    q->is_draining = true;
    dispatch_locked(q, NULL, clock_mono_ms());
    pthread_mutex_unlock(&q->lock);
}

bool disk_queue_enter(struct disk_queue *q, struct disk_turn *turn)
{
    uint64_t now_ms = clock_mono_ms();

    CHECK(turn->start != NULL);
    pthread_mutex_lock(&q->lock);
    turn->entered_ms = now_ms;
    fair_queue_add(&q->fair, &turn->ticket);
    dispatch_locked(q, turn, now_ms);
    bool has_begun = turn->ticket.state == FAIR_RUNNING;

    pthread_mutex_unlock(&q->lock);
    return has_begun;
}

void disk_queue_leave(struct disk_queue *q, struct disk_turn *turn)
{
    uint64_t now_ms = clock_mono_ms();

    pthread_mutex_lock(&q->lock);
    q->slowest_ms = max_u64(now_ms - turn->ticket.started_ms, q->slowest_ms - q->slowest_ms / SLOWEST_DECAY);
    q->served_ms = now_ms;
    if (q->fair.waiting > 0)
        q->saturated_ms = now_ms;
    fair_queue_done(&q->fair, &turn->ticket, now_ms);
    dispatch_locked(q, NULL, now_ms);
    pthread_mutex_unlock(&q->lock);
}

void disk_queue_abandon(struct disk_queue *q, struct disk_turn *turn)
{
    uint64_t now_ms = clock_mono_ms();

    pthread_mutex_lock(&q->lock);
    fair_queue_abandon(&q->fair, &turn->ticket, now_ms);
    dispatch_locked(q, NULL, now_ms);
    pthread_mutex_unlock(&q->lock);
}

bool disk_queue_cancel(struct disk_queue *q, struct disk_turn *turn)
{
    uint64_t now_ms = clock_mono_ms();

    pthread_mutex_lock(&q->lock);
    bool waits = turn->ticket.state == FAIR_WAITING;

    if (waits && now_ms >= turn->entered_ms + IMPATIENT_MS)
        fair_queue_abandon(&q->fair, &turn->ticket, now_ms);
    else if (waits)
        fair_queue_remove(&q->fair, &turn->ticket);
    dispatch_locked(q, NULL, now_ms);
    pthread_mutex_unlock(&q->lock);
    return waits;
}

/* Queues a turn of disk_queue_pass(), and waits until it has come or the disk has served nobody for PASS_SILENCE_MS. */
static void pass_locked(struct disk_queue *q, struct disk_turn *turn)
{
    fair_queue_add(&q->fair, &turn->ticket);
    dispatch_locked(q, NULL, clock_mono_ms());
    while (turn->ticket.state == FAIR_WAITING) {
        struct timespec deadline = thread_deadline(PASS_SILENCE_MS);
        uint64_t served_ms = q->served_ms;

        if (thread_wait(&q->passed, &q->lock, &deadline) == DFS_ETIMEOUT && q->served_ms == served_ms)
            fair_queue_remove(&q->fair, &turn->ticket);
    }
}

void disk_queue_pass(struct disk_queue *q, uint64_t tenant, uint64_t cost, uint32_t parts)
{
    pthread_mutex_lock(&q->lock);
    if (q->fair.waiting > 0) {
        uint64_t weighted_cost = cost * parts / max_u64(q->fair.waiting_tenants, parts);
        struct disk_turn turn = {.ticket = {.tenant = tenant, .cost = weighted_cost}};

        pass_locked(q, &turn);
    }
    pthread_mutex_unlock(&q->lock);
}

bool disk_queue_is_moving(struct disk_queue *q, const struct disk_turn *turn, uint64_t since_ms)
{
    const struct fair_ticket *t = &turn->ticket;

    pthread_mutex_lock(&q->lock);
    bool is_overdue = t->state == FAIR_RUNNING && since_ms > t->started_ms + OVERDUE_FACTOR * q->slowest_ms;
    bool is_moving = q->served_ms >= since_ms && !is_overdue;

    pthread_mutex_unlock(&q->lock);
    return is_moving;
}

uint64_t disk_queue_saturated_service_ms(struct disk_queue *q, uint64_t since_ms)
{
    pthread_mutex_lock(&q->lock);
    uint64_t service_ms = q->saturated_ms >= since_ms ? q->slowest_ms : 0;

    pthread_mutex_unlock(&q->lock);
    return service_ms;
}

uint32_t disk_queue_waiting(struct disk_queue *q)
{
    pthread_mutex_lock(&q->lock);
    uint32_t waiting = q->fair.waiting;

    pthread_mutex_unlock(&q->lock);
    return waiting;
}
