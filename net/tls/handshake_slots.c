/* Schedules TLS handshakes fairly among client addresses, which are hashed into the buckets of net/ip_quota.h. */
#include "net/tls/handshake_slots.h"

#include <pthread.h>

#include "net/ip_quota.h"
#include "net/sys/cgroup.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define THREADS_MAX 16u /* of each pool */
#define QUOTA_PERIOD_MS 1000u

struct handshake_source {
    TAILQ_ENTRY(handshake_source) entry; /* in the queue while it has waiting handshakes */
    LIST_HEAD(, handshake_slot) waiting; /* the newest first: it is the least likely to have given up */
    uint64_t period_end_ms;
    uint32_t taken, started, started_before; /* the last two: in this period, and in the one just before */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static TAILQ_HEAD(, handshake_source) queue = TAILQ_HEAD_INITIALIZER(queue);
static struct handshake_source sources[IP_QUOTA_BUCKETS];
static struct work_pool *normal_pool, *low_priority_pool; /* both or none */
static uint64_t secret;
static uint32_t taken;

/* ---- threads ---- */

static void replace_pools(struct work_pool *normal, struct work_pool *low_priority)
{
    pthread_mutex_lock(&lock);
    struct work_pool *old_normal = normal_pool, *old_low_priority = low_priority_pool;
    normal_pool = normal;
    low_priority_pool = low_priority;
    secret = rand_u64();
    pthread_mutex_unlock(&lock);
    work_pool_free(old_normal);
    work_pool_free(old_low_priority);
}

int handshake_slots_start(void)
{
    uint32_t half = (cgroup_usable_cpus() + 1) / 2, threads = half < THREADS_MAX ? half : THREADS_MAX;
    struct work_pool *normal = NULL, *low_priority = NULL;

    int rc = work_pool_new("tls-hello", threads, &normal);
    if (rc == 0)
        rc = work_pool_new_low_priority("tls-lowprio", threads, &low_priority);
    if (rc == 0)
        replace_pools(normal, low_priority);
    else
        work_pool_free(normal);
    return rc;
}

void handshake_slots_stop(void)
{
    replace_pools(NULL, NULL);
}

static void submit_locked(struct handshake_slot *s)
{
    /* All threads of the pool take privileged steps.  The others have a queue of their own, and the two queues take turns. */
    s->step->privileged = !s->is_urgent;
    work_submit(s->over_quota ? low_priority_pool : normal_pool, s->step);
}

/* ---- addresses ---- */

static bool count_handshake_locked(struct handshake_source *from)
{
    uint64_t now_ms = clock_mono_ms();

    if (now_ms >= from->period_end_ms) {
        from->started_before = now_ms - from->period_end_ms < QUOTA_PERIOD_MS ? from->started : 0;
        from->started = 0;
        from->period_end_ms = now_ms + QUOTA_PERIOD_MS;
    }
    from->started++;
    return from->started > HANDSHAKE_QUOTA || from->started_before > HANDSHAKE_QUOTA || from->taken >= HANDSHAKE_QUOTA;
}

void handshake_slot_init(struct handshake_slot *s, const struct sockaddr_storage *client, struct work *step)
{
    pthread_mutex_lock(&lock);
    struct handshake_source *from = &sources[ip_bucket(client, secret)];
    bool over_quota = count_handshake_locked(from) && !ip_quota_is_exempt(client);
    *s = (struct handshake_slot){.source = from, .step = step, .over_quota = over_quota};
    pthread_mutex_unlock(&lock);
}

void handshake_slot_exempt(struct handshake_slot *s)
{
    s->over_quota = false;
}

void handshake_slot_set_urgent(struct handshake_slot *s)
{
    s->is_urgent = true;
}

/* ---- the queue ---- */

static bool has_room_locked(const struct handshake_source *from)
{
    return taken < (from->taken < HANDSHAKE_QUOTA ? HANDSHAKE_SLOTS : HANDSHAKE_SLOTS_OVER_QUOTA);
}

static void acquire_locked(struct handshake_slot *s)
{
    s->state = HANDSHAKE_ACTIVE;
    s->source->taken++;
    taken++;
}

static void enqueue_locked(struct handshake_slot *s)
{
    if (LIST_EMPTY(&s->source->waiting))
        TAILQ_INSERT_TAIL(&queue, s->source, entry);
    LIST_INSERT_HEAD(&s->source->waiting, s, entry);
    s->state = HANDSHAKE_QUEUED;
}

/* The other waiting handshakes of its address move to the back of the queue. */
static void dequeue_locked(struct handshake_slot *s)
{
    LIST_REMOVE(s, entry);
    TAILQ_REMOVE(&queue, s->source, entry);
    if (!LIST_EMPTY(&s->source->waiting))
        TAILQ_INSERT_TAIL(&queue, s->source, entry);
    s->state = HANDSHAKE_IDLE;
}

/* The first waiting address among those with the fewest slots; NULL if none waits. */
static struct handshake_source *next_source_locked(void)
{
    struct handshake_source *best = TAILQ_FIRST(&queue);

    for (struct handshake_source *from = best; from != NULL && best->taken > 0; from = TAILQ_NEXT(from, entry))
        if (from->taken < best->taken)
            best = from;
    return best;
}

static void dispatch_next_locked(void)
{
    struct handshake_source *from = next_source_locked();

    if (from == NULL || normal_pool == NULL || !has_room_locked(from))
        return;
    struct handshake_slot *s = LIST_FIRST(&from->waiting);
    dequeue_locked(s);
    acquire_locked(s);
    submit_locked(s);
}

/* ---- one slot ---- */

enum handshake_dispatch handshake_slot_submit(struct handshake_slot *s)
{
    enum handshake_dispatch dispatch = HANDSHAKE_SUBMITTED;

    pthread_mutex_lock(&lock);
    if (s->state == HANDSHAKE_IDLE && has_room_locked(s->source))
        acquire_locked(s);
    if (normal_pool == NULL)
        dispatch = s->state == HANDSHAKE_ACTIVE ? HANDSHAKE_RUN_HERE : HANDSHAKE_REJECTED;
    else if (s->state == HANDSHAKE_ACTIVE)
        submit_locked(s);
    else
        enqueue_locked(s);
    pthread_mutex_unlock(&lock);
    return dispatch;
}

bool handshake_slot_cancel(struct handshake_slot *s)
{
    pthread_mutex_lock(&lock);
    bool waited = s->state == HANDSHAKE_QUEUED;
    if (waited)
        dequeue_locked(s);
    pthread_mutex_unlock(&lock);
    return waited;
}

bool handshake_slot_is_contended(const struct handshake_slot *s)
{
    pthread_mutex_lock(&lock);
    const struct handshake_source *from = next_source_locked();
    bool wanted = s->state == HANDSHAKE_ACTIVE && from != NULL && from->taken <= s->source->taken;
    pthread_mutex_unlock(&lock);
    return wanted;
}

void handshake_slot_release(struct handshake_slot *s)
{
    pthread_mutex_lock(&lock);
    if (s->state == HANDSHAKE_ACTIVE) {
        s->state = HANDSHAKE_IDLE;
        s->source->taken--;
        taken--;
        dispatch_next_locked();
    }
    pthread_mutex_unlock(&lock);
}
