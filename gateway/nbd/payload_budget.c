/* An account leaves the queue only on its own loop.  Other loops therefore wake its member, which outlives it. */
#include "gateway/nbd/payload_budget.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define PERIOD_MS 1000u

void payload_budget_report_shortage(struct payload_budget *b)
{
    struct payload_member *m;

    SLIST_FOREACH (m, &b->members, entry)
        loop_signal_raise(&m->is_short);
}

/* ---- the queue; these need the lock ---- */

static void wake_first(struct payload_budget *b)
{
    if (!TAILQ_EMPTY(&b->waiting))
        loop_signal_raise(&TAILQ_FIRST(&b->waiting)->member->has_turn);
}

/* Proven clients take turns in the order of their arrival.  The others follow, the smallest request first and then the
 * newest: a client that is about to stall cannot be told from any other, and delays all behind it until it is dropped. */
static void enqueue(struct payload_budget *b, struct payload_account *a)
{
    struct payload_account *other;
    bool keeps_turn = a->is_proven || a == b->promoted;

    TAILQ_FOREACH (other, &b->waiting, entry) {
        if (!other->is_proven && other != b->promoted && (keeps_turn || a->wanted_bytes <= other->wanted_bytes)) {
            TAILQ_INSERT_BEFORE(other, a, entry);
            return;
        }
    }
    TAILQ_INSERT_TAIL(&b->waiting, a, entry);
}

/* That order alone could starve a client, so the one that has waited longest is queued like a proven one, one at a time. */
static void promote_oldest(struct payload_budget *b)
{
    struct payload_account *a;

    TAILQ_FOREACH (a, &b->waiting, entry)
        if (!a->is_proven && (b->promoted == NULL || a->waiting_ms <= b->promoted->waiting_ms))
            b->promoted = a;
    if (b->promoted == NULL)
        return;
    TAILQ_REMOVE(&b->waiting, b->promoted, entry);
    enqueue(b, b->promoted);
}

static void set_waiting(struct payload_budget *b, struct payload_account *a, bool is_waiting)
{
    if (a->is_waiting == is_waiting)
        return;
    a->is_waiting = is_waiting;
    if (is_waiting) {
        a->waiting_ms = clock_mono_ms();
        enqueue(b, a);
        b->metrics->waiting_connections++;
    } else {
        TAILQ_REMOVE(&b->waiting, a, entry);
        b->metrics->waiting_connections--;
        if (b->promoted == a)
            b->promoted = NULL;
        else if (b->promoted == NULL)
            promote_oldest(b);
        wake_first(b);
    }
}

/* Whether another request may start.  Connections get the gateway's memory in turn, so a large request is not starved.  One that
 * already holds memory takes no turn and leaves a quarter free, because its disk may be stalled and never return what it takes.
 * A client that is not proven leaves an eighth free for those that are. */
static bool has_room(struct payload_budget *b, struct payload_account *a, uint32_t capacity)
{
    if (capacity == 0 || a->bytes + capacity <= PAYLOAD_GUARANTEED_BYTES) {
        set_waiting(b, a, false);
        return true;
    }
    bool holds_memory = a->bytes > PAYLOAD_GUARANTEED_BYTES;
    uint64_t limit_bytes = b->limit_bytes / 8 * (holds_memory ? 6 : a->is_proven ? 8 : 7);
    const struct payload_account *first = TAILQ_FIRST(&b->waiting);
    bool has_turn = first == NULL || first == a || (!a->is_waiting && !first->is_proven && a->is_proven);
    bool fits = has_turn && (b->shared_bytes == 0 || b->shared_bytes + capacity <= limit_bytes);

    a->wanted_bytes = capacity;
    set_waiting(b, a, !fits && !holds_memory);
    if (!fits && TAILQ_FIRST(&b->waiting) == a && !has_turn)
        wake_first(b);
    return fits;
}

/* ---- accounts ---- */

/* Whether a buffer of this size, in an account of so many bytes, is neither counted nor pooled. */
static bool needs_no_lock(uint32_t capacity, uint64_t account_bytes)
{
    return capacity == 0 || (capacity < POOLED_MIN_BYTES && account_bytes <= PAYLOAD_GUARANTEED_BYTES);
}

static uint64_t shared_part(uint64_t account_bytes)
{
    return account_bytes > PAYLOAD_GUARANTEED_BYTES ? account_bytes : 0;
}

static int get_with_lock(struct payload_budget *b, struct payload_account *a, uint32_t capacity, char **out)
{
    pthread_mutex_lock(&b->lock);
    int rc = has_room(b, a, capacity) ? 0 : DFS_EAGAIN;
    if (rc == 0 && capacity != 0 && (*out = buffer_pool_get(&b->pool, capacity)) == NULL)
        rc = DFS_ENOMEM;
    if (rc == 0)
        b->shared_bytes += shared_part(a->bytes + capacity) - shared_part(a->bytes);
    pthread_mutex_unlock(&b->lock);
    return rc;
}

int payload_get(struct payload_budget *b, struct payload_account *a, uint32_t capacity, char **out)
{
    int rc = 0;

    *out = NULL;
    if (a->is_waiting || !needs_no_lock(capacity, a->bytes + capacity))
        rc = get_with_lock(b, a, capacity, out);
    else if (capacity != 0 && (*out = malloc(capacity)) == NULL)
        rc = DFS_ENOMEM;
    if (rc == 0) {
        a->bytes += capacity;
        metric_add(&b->metrics->buffer_bytes, capacity);
    }
    return rc;
}

void payload_put(struct payload_budget *b, struct payload_account *a, char *buffer, uint32_t capacity)
{
    metric_add(&b->metrics->buffer_bytes, -(uint64_t)capacity);
    if (needs_no_lock(capacity, a->bytes)) {
        free(buffer);
    } else {
        pthread_mutex_lock(&b->lock);
        b->shared_bytes -= shared_part(a->bytes) - shared_part(a->bytes - capacity);
        buffer_pool_put(&b->pool, buffer, capacity);
        wake_first(b);
        pthread_mutex_unlock(&b->lock);
    }
    a->bytes -= capacity;
}

void payload_stop_waiting(struct payload_budget *b, struct payload_account *a)
{
    pthread_mutex_lock(&b->lock);
    set_waiting(b, a, false);
    pthread_mutex_unlock(&b->lock);
}

struct payload_account *payload_first_waiting(struct payload_budget *b, const struct payload_member *m)
{
    pthread_mutex_lock(&b->lock);
    struct payload_account *first = TAILQ_FIRST(&b->waiting);
    if (first != NULL && first->member != m)
        first = NULL;
    pthread_mutex_unlock(&b->lock);
    return first;
}

/* ---- the budget ---- */

static void on_period(void *arg)
{
    struct payload_budget *b = arg;

    pthread_mutex_lock(&b->lock);
    if (!b->is_shrinking)
        buffer_pool_end_period(&b->pool, false);
    b->is_shrinking = buffer_pool_shrink(&b->pool);
    loop_timer_set(&b->period, b->is_shrinking ? 0 : PERIOD_MS);
    pthread_mutex_unlock(&b->lock);
}

void payload_budget_init(struct payload_budget *b, struct loop *loop, struct nbd_metrics *metrics, uint64_t limit_bytes)
{
    CHECK(limit_bytes >= NBD_PAYLOAD_MAX);
    *b = (struct payload_budget){.metrics = metrics, .limit_bytes = limit_bytes, .pool.limit_bytes = limit_bytes};
    pthread_mutex_init(&b->lock, NULL);
    TAILQ_INIT(&b->waiting);
    loop_timer_init(&b->period, loop, on_period, b);
    loop_timer_set(&b->period, PERIOD_MS);
}

void payload_budget_add_member(struct payload_budget *b, struct payload_member *m)
{
    SLIST_INSERT_HEAD(&b->members, m, entry);
}

void payload_budget_release(struct payload_budget *b)
{
    CHECK(b->shared_bytes == 0 && TAILQ_EMPTY(&b->waiting));
    loop_timer_release(&b->period);
    buffer_pool_release(&b->pool);
    pthread_mutex_destroy(&b->lock);
}
