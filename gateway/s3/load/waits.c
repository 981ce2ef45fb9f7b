/* Polls the socket of a request that takes long, because the HTTP server does not read while a body is paused. */
#include "gateway/s3/load/waits.h"

#include "gateway/s3/base/catalog.h"
#include "gateway/s3/load/counts.h"
#include "needle/check.h"
#include "net/http/http_wait.h"

#define POLL_MS           250u
/* The gateway cannot see the queues of the disks.  So many late requests show one, whereas a few show only a server's pause. */
#define LATE_REQUESTS_MIN 8u

void s3_queue_enter(struct s3_request *r)
{
    if (r->waits.queues++ == 0)
        r->waits.since_ms = loop_now_ms(r->gateway->loop);
}

void s3_queue_leave(struct s3_request *r)
{
    CHECK(r->waits.queues > 0);
    if (--r->waits.queues == 0)
        r->waits.past_ms += loop_now_ms(r->gateway->loop) - r->waits.since_ms;
}

void s3_note_pacing(struct s3_request *r)
{
    r->waits.is_paced = true;
    r->has_transferred = true;
    s3_hasten_keep_alive(r); /* the client of a copy sees nothing of its steps */
}

uint64_t s3_queued_ms(const struct s3_request *r)
{
    if (r->waits.queues == 0)
        return r->waits.past_ms;
    return r->waits.past_ms + loop_now_ms(r->gateway->loop) - r->waits.since_ms;
}

/* Any other request is a change that only waits for a holder.  It is cheap to complete, and may have several steps. */
static bool is_worth_dropping(const struct s3_request *r)
{
    bool is_read = r->http->head.method == HTTP_GET || r->http->head.method == HTTP_HEAD;

    return is_read || r->has_transferred || r->waits.queues > 0 || r->waits.past_ms >= S3_HALF_CLOSE_MS;
}

static bool has_waited_behind_others(const struct s3_request *r)
{
    bool has_only_been_paced = r->waits.is_paced && r->waits_for_response;

    return r->gateway->late_requests >= LATE_REQUESTS_MIN || (s3_queued_ms(r) >= S3_HALF_CLOSE_MS && !has_only_been_paced);
}

static bool is_late(const struct s3_request *r)
{
    uint64_t waited_ms = http_req_waited_ms(r->http);

    if (!r->has_transferred) /* its body may have been read only after the wait */
        waited_ms = max_u64(waited_ms, s3_queued_ms(r));
    return !r->http->replied && waited_ms >= S3_HALF_CLOSE_MS;
}

static void set_late(struct s3_request *r, bool late)
{
    r->gateway->late_requests -= r->waits.is_late;
    r->gateway->late_requests += late;
    r->waits.is_late = late;
}

bool s3_has_timed_out(const struct s3_request *r)
{
    if (r->waits.was_dropped)
        return true;
    return is_late(r) && is_worth_dropping(r) && has_waited_behind_others(r) && http_req_is_lost(r->http);
}

bool s3_drop_if_timed_out(struct s3_request *r)
{
    if (!s3_has_timed_out(r))
        return false;
    r->waits.was_dropped = true;
    s3_fail(r, S3_SLOW_DOWN);
    return true;
}

static void on_poll(void *arg)
{
    struct s3_request *r = arg;
    bool is_overdue = r->waits.queues > 0 && !r->has_transferred && s3_queued_ms(r) >= S3_QUEUED_MAX_MS;

    loop_timer_set(&r->waits.poll, POLL_MS);
    set_late(r, is_late(r) && !r->was_limited);
    if (r->http->is_authorized) {
        s3_count_load(r, s3_queued_ms(r));
        s3_catalog_refresh_limits(r);
    }
    /* A needless s3_leave() would restart the timeout of a client that has stalled. */
    if (s3_has_ended(r) || (!is_overdue && !s3_has_timed_out(r)))
        return;
    s3_enter(r);
    if (!s3_drop_if_timed_out(r) && is_overdue)
        s3_fail(r, S3_SLOW_DOWN);
    s3_leave(r);
}

static void end_watch(struct s3_cleanup *cleanup)
{
    struct s3_request *r = CONTAINER_OF(cleanup, struct s3_request, waits.cleanup);

    set_late(r, false);
    loop_timer_release(&r->waits.poll);
}

void s3_watch_client(struct s3_request *r)
{
    r->waits.cleanup.run = end_watch;
    s3_add_cleanup(r, &r->waits.cleanup);
    loop_timer_init(&r->waits.poll, r->gateway->loop, on_poll, r);
    loop_timer_set(&r->waits.poll, S3_HALF_CLOSE_MS);
}
