#include "gateway/s3/load/congestion.h"

#include "gateway/s3/load/waits.h"
#include "needle/check.h"
#include "net/http/http_wait.h"

#define WINDOW_MIN_BYTES   (8u << 20)
#define DOWNLOAD_BYTES_MAX (16u << 20) /* a larger one is a stream, whose duration says nothing about the link */
#define TIMEOUTS_MIN       8u
#define CONTROL_MS         8000u
#define CALM_MS            30000u /* without a timeout; the turns themselves may then be what makes downloads wait */

static struct congested_tenant *entry_of(struct s3_congestion *c, uint64_t tenant)
{
    return &c->tenants[tenant % CONGESTION_TENANTS];
}

static void end_control(void *congestion)
{
    struct s3_congestion *c = congestion;

    for (size_t i = 0; i < ARRAY_LEN(c->tenants); i++)
        c->tenants[i] = (struct congested_tenant){0};
    s3_turns_grant_all(&c->turns);
}

static void count_timeout(struct s3_congestion *c, const struct s3_sending *s)
{
    uint64_t tenant = tenant_id(s->turn.request->tenant);
    struct congested_tenant *entry = entry_of(c, tenant);

    if (entry->takes_turns && entry->id != tenant)
        return;
    if (entry->takes_turns) {
        s3_turns_note_timeout(&c->turns, tenant);
        if (!s->takes_turn) /* turns cannot help while earlier downloads fill the link */
            loop_timer_set(&c->expiry, CONTROL_MS);
        return;
    }
    if (entry->id != tenant && entry->timeouts > 0) {
        entry->timeouts--;
        return;
    }
    entry->id = tenant;
    entry->timeouts++;
    if (entry->timeouts < TIMEOUTS_MIN)
        return;
    entry->takes_turns = true;
    loop_timer_set(&c->expiry, CONTROL_MS);
}

static void count_completion(struct s3_congestion *c, uint64_t tenant)
{
    struct congested_tenant *entry = entry_of(c, tenant);

    if (entry->id == tenant && entry->timeouts > 0)
        entry->timeouts--;
}

static bool was_given_up(const struct s3_request *r)
{
    return http_req_waited_ms(r->http) >= S3_HALF_CLOSE_MS && http_req_is_lost(r->http);
}

static void end_sending(struct s3_cleanup *cleanup)
{
    struct s3_sending *s = CONTAINER_OF(cleanup, struct s3_sending, cleanup);
    struct s3_congestion *c = s->congestion;
    const struct s3_request *r = s->turn.request;

    if (c == NULL) /* it was withdrawn */
        return;
    uint64_t now_ms = loop_now_ms(r->gateway->loop);
    bool is_queued = s3_turn_is_waiting(&s->turn); /* its response, if any, was SlowDown */

    if (!r->http->replied || is_queued || s3_has_timed_out(r)) { /* it has waited for a turn or a disk, and not for the link */
        if (is_queued && s3_has_timed_out(r))
            c->timed_out_ms = now_ms;
        s3_turn_cancel(&c->turns, &s->turn);
        return;
    }
    if (was_given_up(r)) {
        c->timed_out_ms = now_ms;
        count_timeout(c, s);
        s3_turn_cancel(&c->turns, &s->turn);
        return;
    }
    count_completion(c, tenant_id(r->tenant));
    if (s3_turn_is_running(&s->turn) && c->turns.queue.waiting > 0 && now_ms < c->timed_out_ms + CALM_MS)
        loop_timer_set(&c->expiry, CONTROL_MS);
    s3_turn_done(&c->turns, &s->turn);
}

bool s3_congestion_admit(struct s3_congestion *c, struct s3_sending *s, uint64_t bytes)
{
    struct s3_request *r = s->turn.request;

    if (bytes < HTTP_LARGE_CALL_BYTES || bytes > DOWNLOAD_BYTES_MAX)
        return true;
    uint64_t tenant = tenant_id(r->tenant);
    const struct congested_tenant *entry = entry_of(c, tenant);

    s->congestion = c;
    s->cleanup.run = end_sending;
    s3_add_cleanup(r, &s->cleanup);
    s->takes_turn = entry->id == tenant && entry->takes_turns;
    return !s->takes_turn || s3_turn_take(&c->turns, &s->turn, (uint32_t)bytes);
}

void s3_congestion_withdraw(struct s3_sending *s)
{
    if (s->congestion != NULL)
        s3_turn_cancel(&s->congestion->turns, &s->turn);
    s->congestion = NULL;
}

void s3_congestion_init(struct s3_congestion *c, struct loop *loop)
{
    *c = (struct s3_congestion){0};
    s3_turns_init(&c->turns, loop, WINDOW_MIN_BYTES);
    loop_timer_init(&c->expiry, loop, end_control, c);
}

void s3_congestion_release(struct s3_congestion *c)
{
    loop_timer_release(&c->expiry);
    s3_turns_release(&c->turns);
}
