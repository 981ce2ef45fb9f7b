/* A request passes the limit with the longer wait first, and only then claims tokens of the other one.  So what waits for a slow
 * key does not delay the other users of its bucket, nor the reverse. */
#include "gateway/s3/load/limits.h"

#include "gateway/s3/load/waits.h"
#include "gateway/throttles.h"
#include "needle/check.h"

#define LIMIT_COUNT 2u

/* In the arena of its request. */
struct s3_limit_wait {
    struct s3_cleanup cleanup;
    struct s3_request *request;
    struct loop_timer timer;                   /* pending during a wait */
    struct throttle_claim claims[LIMIT_COUNT]; /* in the order in which they are made */
    uint32_t claimed;                          /* how many of them have been made */
    struct throttle_seat seat;
    uint64_t credit_bytes; /* that are paid for, and have not moved */
    char key[TENANT_NAME_MAX];
    void (*resume)(void *arg);
    void *arg;
    s3_step *delayed;
};

static uint64_t now_ms(const struct s3_limit_wait *w)
{
    return loop_now_ms(w->request->gateway->loop);
}

/* Makes the claims in turn.  Returns false once all are paid for. */
static bool keep_waiting(struct s3_limit_wait *w)
{
    struct throttles *throttles = w->request->gateway->throttles;

    for (;;) {
        uint64_t wait_ms = w->claimed > 0 ? throttles_wait_ms(throttles, &w->claims[w->claimed - 1], now_ms(w)) : 0;

        if (wait_ms != 0) {
            loop_timer_set(&w->timer, min_u64(wait_ms, THROTTLE_POLL_MS));
            return true;
        }
        if (w->claimed == LIMIT_COUNT)
            break;
        throttles_claim(throttles, &w->claims[w->claimed], now_ms(w));
        w->claimed++;
    }
    w->credit_bytes += w->claims[0].tokens.bytes;
    return false;
}

static void on_timer(void *arg)
{
    struct s3_limit_wait *w = arg;
    struct s3_request *r = w->request;

    if (keep_waiting(w))
        return;
    s3_queue_leave(r);
    s3_enter(r);
    w->resume(w->arg);
    s3_leave(r);
}

/* Returns the tokens of what has not moved. */
static void end_wait(struct s3_cleanup *cleanup)
{
    struct s3_limit_wait *w = CONTAINER_OF(cleanup, struct s3_limit_wait, cleanup);
    struct throttles *throttles = w->request->gateway->throttles;
    bool is_waiting = loop_timer_pending(&w->timer);

    for (uint32_t i = 0; i < w->claimed; i++) {
        if (!is_waiting)
            w->claims[i].tokens = (struct token_claim){.bytes = w->credit_bytes};
        throttles_refund(throttles, &w->claims[i]);
    }
    throttles_leave_seat(throttles, &w->seat);
    loop_timer_release(&w->timer);
}

/* NULL if the gateway has no limits, or no memory. */
static struct s3_limit_wait *wait_of(struct s3_request *r)
{
    if (r->limit_wait != NULL || throttles_are_unused(r->gateway->throttles))
        return r->limit_wait;
    struct s3_limit_wait *w = arena_alloc(&r->arena, sizeof *w);

    if (w == NULL)
        return NULL;
    *w = (struct s3_limit_wait){.cleanup.run = end_wait, .request = r, .claims = {{.name = r->tenant}, {.name = w->key}}};
    if (r->signer != NULL)
        tenant_name(TENANT_KEY, bytes_str(r->signer->name), w->key);
    loop_timer_init(&w->timer, r->gateway->loop, on_timer, w);
    s3_add_cleanup(r, &w->cleanup);
    r->limit_wait = w;
    return w;
}

/* Prepares the claims, and returns how long the first one would wait. */
static uint64_t plan_claims(struct s3_limit_wait *w, struct token_claim tokens)
{
    struct throttles *throttles = w->request->gateway->throttles;
    uint64_t waits_ms[LIMIT_COUNT];

    CHECK(!loop_timer_pending(&w->timer));
    w->claimed = 0;
    for (uint32_t i = 0; i < LIMIT_COUNT; i++) {
        w->claims[i].tokens = tokens;
        waits_ms[i] = throttles_expected_wait_ms(throttles, &w->claims[i], now_ms(w));
    }
    if (waits_ms[1] > waits_ms[0]) {
        const struct throttle_claim longer = w->claims[1];

        w->claims[1] = w->claims[0];
        w->claims[0] = longer;
    }
    return max_u64(waits_ms[0], waits_ms[1]);
}

/* Returns false if the claims are paid for at once. */
static bool begin_wait(struct s3_limit_wait *w, void (*resume)(void *arg), void *arg)
{
    if (!keep_waiting(w))
        return false;
    w->resume = resume;
    w->arg = arg;
    w->request->was_limited = true;
    s3_queue_enter(w->request);
    return true;
}

/* The seat is the request's until it ends, because its connection stays busy for as long. */
static bool take_seat(struct s3_limit_wait *w, bool is_forced)
{
    return throttles_take_seat(w->request->gateway->throttles, w->claims[0].name, is_forced, &w->seat);
}

static void on_admitted(void *wait)
{
    const struct s3_limit_wait *w = wait;

    if (!s3_has_ended(w->request))
        w->delayed(w->request);
}

enum s3_admission s3_limits_admit(struct s3_request *r, uint64_t content_bytes, s3_step *delayed)
{
    struct s3_limit_wait *w = wait_of(r);

    if (w == NULL)
        return S3_ADMITTED;
    uint64_t wait_ms = plan_claims(w, (struct token_claim){.bytes = min_u64(content_bytes, S3_LIMIT_STEP_BYTES), .operations = 1});

    if (wait_ms > S3_QUEUED_MAX_MS || (wait_ms != 0 && !take_seat(w, false))) {
        r->was_limited = true;
        s3_fail(r, S3_SLOW_DOWN);
        return S3_REJECTED;
    }
    w->delayed = delayed;
    return begin_wait(w, on_admitted, w) ? S3_DELAYED : S3_ADMITTED;
}

static bool has_byte_limit(const struct s3_limit_wait *w)
{
    struct throttles *throttles = w->request->gateway->throttles;

    return throttles_limit_bytes(throttles, w->claims[0].name) || throttles_limit_bytes(throttles, w->claims[1].name);
}

bool s3_limits_pace(struct s3_request *r)
{
    const struct s3_limit_wait *w = wait_of(r);

    return w != NULL && has_byte_limit(w);
}

size_t s3_limits_credit(struct s3_request *r, size_t wanted)
{
    return s3_limits_pace(r) ? min_u64(wanted, r->limit_wait->credit_bytes) : wanted;
}

size_t s3_limits_allow(struct s3_request *r, size_t wanted, void (*resume)(void *arg), void *arg)
{
    size_t allowed = s3_limits_credit(r, wanted);
    struct s3_limit_wait *w = r->limit_wait;

    if (allowed != 0)
        return allowed;
    plan_claims(w, (struct token_claim){.bytes = S3_LIMIT_STEP_BYTES});
    if (!begin_wait(w, resume, arg))
        return min_u64(wanted, w->credit_bytes);
    (void)take_seat(w, true); /* a transfer that has begun is never rejected */
    s3_note_pacing(r);
    return 0;
}

void s3_limits_spend(struct s3_request *r, size_t bytes)
{
    struct s3_limit_wait *w = r->limit_wait;

    if (w != NULL)
        w->credit_bytes -= min_u64(w->credit_bytes, bytes);
}
