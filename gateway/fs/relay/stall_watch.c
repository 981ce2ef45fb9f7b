/* Reviews the running writes twice a second.  A parked write is not repeated at once, because each such response also
 * pauses the other calls of its mount. */
#include "gateway/fs/relay/stall_watch.h"

#define REVIEW_MS         500u
#define STALLED_BYTES_MAX (16u << 20) /* of the writes that go on trying; several needles */

static bool is_stalled(const struct watched_write *w)
{
    return grant_pool_is_stalled(w->pool, w->collection);
}

/* Returns whether any stalled write goes on trying. */
static bool park_surplus(struct stall_watch *s)
{
    uint64_t stalled_bytes = 0;
    struct watched_write *w;

    TAILQ_FOREACH (w, &s->writes, link) {
        if (w->is_parked || !is_stalled(w))
            continue;
        stalled_bytes += w->bytes;
        w->is_parked = stalled_bytes > STALLED_BYTES_MAX;
        if (w->is_parked)
            w->park(w);
    }
    return stalled_bytes > 0;
}

/* Only a write can show that a collection works again, so the parked ones are also repeated when none is trying. */
static void review(void *arg)
{
    struct stall_watch *s = arg;
    uint64_t now_ms = loop_now_ms(s->timer.loop);
    bool is_trying = park_surplus(s);

    for (struct watched_write *w = TAILQ_FIRST(&s->writes), *next; w != NULL; w = next) {
        next = TAILQ_NEXT(w, link);
        if (!w->is_parked || (is_trying && is_stalled(w) && now_ms < w->deadline_ms))
            continue;
        stall_watch_remove(w);
        w->repeat(w);
    }
    if (!TAILQ_EMPTY(&s->writes))
        loop_timer_set(&s->timer, REVIEW_MS);
}

void stall_watch_init(struct stall_watch *s, struct loop *loop)
{
    TAILQ_INIT(&s->writes);
    loop_timer_init(&s->timer, loop, review, s);
}

void stall_watch_release(struct stall_watch *s)
{
    loop_timer_release(&s->timer);
}

void stall_watch_add(struct stall_watch *s, struct watched_write *w)
{
    w->watch = s;
    TAILQ_INSERT_TAIL(&s->writes, w, link);
    if (!loop_timer_pending(&s->timer))
        loop_timer_set(&s->timer, REVIEW_MS);
}

void stall_watch_remove(struct watched_write *w)
{
    if (w->watch != NULL)
        TAILQ_REMOVE(&w->watch->writes, w, link);
    w->watch = NULL;
}
