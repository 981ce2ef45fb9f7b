/* Issues the timestamps that order the versions of a file, and tracks those of large writes in flight.
 *
 * Replicas keep the version with the later timestamp, so a new write must get a later one than any that this server has seen, even
 * if a peer's clock is ahead.  This is a hybrid logical clock in two atomics.  `last_ns` is the latest timestamp that was issued or
 * seen.  `base_ns` plus 15/16 of the monotonic clock is a time that keeps advancing while it is ahead of the wall clock.
 *
 * To compare replicas, repair chooses a time, the *watermark*, and each replica then rejects all writes with timestamps up to it.
 * A large write takes so long that a new watermark could reject every attempt.  Such a write therefore registers its timestamp in a
 * *hold*, and repair keeps its watermarks below stamps_oldest().  Only the list of holds needs the lock. */
#include "volume/base/stamps.h"

#include "needle/bytes.h"
#include "net/sys/clock.h"
#include "net/sys/system_clock.h"

#define AHEAD_MAX_NS (366ull * 24 * 3600 * 1000000000)

void stamps_init(struct stamps *s)
{
    *s = (struct stamps){0};
    pthread_mutex_init(&s->lock, NULL);
}

void stamps_release(struct stamps *s)
{
    pthread_mutex_destroy(&s->lock);
}

/* Atomically sets *v to the greater of *v + step and `least`, and returns the new value. */
static uint64_t raise_to(_Atomic uint64_t *v, uint64_t least, uint64_t step)
{
    uint64_t was = atomic_load_explicit(v, memory_order_relaxed), next;
    do {
        next = max_u64(was + step, least);
    } while (next != was && !atomic_compare_exchange_weak_explicit(v, &was, next, memory_order_relaxed, memory_order_relaxed));
    return next;
}

/* Advances the clock to ns unless it is already later, and returns its time. */
static uint64_t run_from(struct stamps *s, uint64_t ns)
{
    uint64_t slowed = clock_mono_ns() / 16 * 15;
    return raise_to(&s->base_ns, ns - min_u64(ns, slowed), 0) + slowed;
}

bool stamp_is_credible(uint64_t ns)
{
    return ns <= clock_wall_ns() + AHEAD_MAX_NS;
}

uint64_t stamps_next(struct stamps *s)
{
    uint64_t now_ns = clock_wall_ns();

    /* Reset the clock if its last timestamp is over a year ahead of the wall clock.  The wall clock was then wrong, and has been
     * corrected.  The reset is safe because no other server accepts timestamps that far ahead. */
    if (atomic_load_explicit(&s->last_ns, memory_order_relaxed) > now_ns + AHEAD_MAX_NS + CLOCK_TOLERANCE_NS) {
        atomic_store(&s->base_ns, 0);
        atomic_store(&s->last_ns, 0);
    }
    return raise_to(&s->last_ns, run_from(s, now_ns), 1);
}

void stamps_seen(struct stamps *s, uint64_t ns)
{
    if (ns > atomic_load_explicit(&s->last_ns, memory_order_relaxed) && stamp_is_credible(ns))
        raise_to(&s->last_ns, run_from(s, ns), 0);
}

void stamps_hold(struct stamps *s, struct stamp_hold *h, uint32_t volume_id, uint64_t stamp_ns, uint64_t bytes)
{
    stamps_let_go(s, h);
    if (bytes <= STAMP_HOLD_BYTES || stamp_ns == 0)
        return;
    pthread_mutex_lock(&s->lock);
    *h = (struct stamp_hold){.next = s->holds, .link = &s->holds, .volume_id = volume_id, .stamp_ns = stamp_ns};
    if (h->next != NULL)
        h->next->link = &h->next;
    s->holds = h;
    pthread_mutex_unlock(&s->lock);
}

void stamps_let_go(struct stamps *s, struct stamp_hold *h)
{
    if (h->stamp_ns == 0)
        return;
    pthread_mutex_lock(&s->lock);
    *h->link = h->next;
    if (h->next != NULL)
        h->next->link = h->link;
    pthread_mutex_unlock(&s->lock);
    h->stamp_ns = 0;
}

uint64_t stamps_oldest(struct stamps *s, uint32_t volume_id)
{
    uint64_t oldest = UINT64_MAX;
    pthread_mutex_lock(&s->lock);
    for (const struct stamp_hold *h = s->holds; h != NULL; h = h->next)
        if (h->volume_id == volume_id)
            oldest = min_u64(oldest, h->stamp_ns);
    pthread_mutex_unlock(&s->lock);
    return oldest;
}
