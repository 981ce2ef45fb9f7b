/* Continues a request from a timer. */
#include "gateway/s3/base/request.h"
#include "needle/check.h"
#include "net/sys/clock.h"

struct request_wait {
    struct s3_cleanup cleanup;
    struct loop_timer timer;
    struct s3_request *request;
    s3_step *next;
    uint64_t until_ms;
};

/* A timer counts from the start of the loop's step, so it may fire early. */
static void on_wait_timer(void *arg)
{
    struct request_wait *w = arg;
    struct s3_request *r = w->request;
    uint64_t now_ms = clock_mono_ms();

    if (now_ms < w->until_ms) {
        loop_timer_set(&w->timer, w->until_ms - now_ms);
        return;
    }
    s3_enter(r);
    if (!s3_has_ended(r))
        w->next(r);
    s3_leave(r);
}

static void cancel_wait(struct s3_cleanup *cleanup)
{
    loop_timer_release(&CONTAINER_OF(cleanup, struct request_wait, cleanup)->timer);
}

void s3_wait(struct s3_request *r, uint32_t ms, s3_step *next)
{
    struct request_wait *w = s3_alloc(r, sizeof *w);

    if (w == NULL)
        return;
    *w = (struct request_wait){.cleanup.run = cancel_wait, .request = r, .next = next, .until_ms = clock_mono_ms() + ms};
    loop_timer_init(&w->timer, r->gateway->loop, on_wait_timer, w);
    loop_timer_set(&w->timer, ms);
    s3_add_cleanup(r, &w->cleanup);
}
