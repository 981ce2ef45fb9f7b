/* Suspends the calling fiber, or else runs the loop. */
#include "net/sys/await.h"

#include "net/sys/clock.h"

void sync_finish(struct sync_wait *w, int rc)
{
    w->is_done = true;
    w->rc = rc;
    if (w->fiber != NULL)
        fiber_wake(w->fiber);
    if (w->loop != NULL)
        loop_stop(w->loop);
}

static void suspend_fiber(struct sync_wait *w, uint64_t ms)
{
    w->fiber = fiber_current();
    fiber_suspend(ms);
    w->fiber = NULL;
}

static void on_expired(void *expiry)
{
    sync_finish(expiry, DFS_ETIMEOUT);
}

static void run_loop(struct loop *loop, struct sync_wait *w, uint64_t ms)
{
    struct sync_wait expiry = {.loop = loop};
    struct loop_timer timer;

    loop_timer_init(&timer, loop, on_expired, &expiry);
    if (ms != FIBER_FOREVER)
        loop_timer_set(&timer, ms);
    w->loop = loop;
    while (!w->is_done && !expiry.is_done)
        loop_run(loop);
    w->loop = NULL;
    loop_timer_release(&timer);
}

bool await_for(struct loop *loop, struct sync_wait *w, uint64_t ms)
{
    if (w->is_done)
        return true;
    if (fiber_current() != NULL)
        suspend_fiber(w, ms);
    else
        run_loop(loop, w, ms);
    return w->is_done;
}

int await_result(struct loop *loop, struct sync_wait *w, int start_rc)
{
    if (start_rc != 0)
        return start_rc;
    await_for(loop, w, FIBER_FOREVER);
    return fiber_is_cancelled() ? DFS_ECANCELLED : w->rc;
}

/* A timer counts from the start of the loop's step, so it may fire early. */
int await_sleep(struct loop *loop, uint64_t ms)
{
    uint64_t now_ms = clock_mono_ms(), until_ms = now_ms + ms;

    do {
        await_for(loop, &(struct sync_wait){0}, until_ms - now_ms);
        now_ms = clock_mono_ms();
    } while (now_ms < until_ms && !fiber_is_cancelled());
    return fiber_is_cancelled() ? DFS_ECANCELLED : 0;
}
