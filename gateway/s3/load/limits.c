/* A request has a claim for its bucket and one for its key, and waits for the later of them. */
#include "gateway/s3/load/limits.h"

#include "gateway/s3/load/waits.h"
#include "gateway/throttles.h"
#include "needle/check.h"

/* In the arena of its request. */
struct s3_limit_wait {
    struct s3_cleanup cleanup;
    struct s3_request *request;
    struct loop_timer timer; /* pending during a wait */
    struct throttle_claim of_bucket, of_key;
    char key[TENANT_NAME_MAX];
    void (*resume)(void *arg);
    void *arg;
};

/* Returns false if the wait is over. */
static bool keep_waiting(struct s3_limit_wait *w)
{
    const struct s3_gateway *g = w->request->gateway;
    uint64_t now_ms = loop_now_ms(g->loop);
    uint64_t wait_ms = throttles_wait_ms(g->throttles, &w->of_bucket, now_ms);

    wait_ms = max_u64(wait_ms, throttles_wait_ms(g->throttles, &w->of_key, now_ms));
    if (wait_ms != 0)
        loop_timer_set(&w->timer, min_u64(wait_ms, THROTTLE_POLL_MS));
    return wait_ms != 0;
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

static void end_wait(struct s3_cleanup *cleanup)
{
    struct s3_limit_wait *w = CONTAINER_OF(cleanup, struct s3_limit_wait, cleanup);

    if (loop_timer_pending(&w->timer)) {
        throttles_refund(w->request->gateway->throttles, &w->of_bucket);
        throttles_refund(w->request->gateway->throttles, &w->of_key);
    }
    loop_timer_release(&w->timer);
}

static struct s3_limit_wait *new_wait(struct s3_request *r)
{
    struct s3_limit_wait *w = arena_alloc(&r->arena, sizeof *w);

    if (w == NULL)
        return NULL;
    *w = (struct s3_limit_wait){.cleanup.run = end_wait, .request = r, .of_bucket.name = r->tenant, .of_key.name = w->key};
    if (r->signer != NULL)
        tenant_name(TENANT_KEY, bytes_str(r->signer->name), w->key);
    loop_timer_init(&w->timer, r->gateway->loop, on_timer, w);
    s3_add_cleanup(r, &w->cleanup);
    return w;
}

/* NULL if the gateway has no limits, or no memory. */
static struct s3_limit_wait *claim(struct s3_request *r, struct token_claim tokens)
{
    const struct s3_gateway *g = r->gateway;

    if (throttles_are_unused(g->throttles))
        return NULL;
    if (r->limit_wait == NULL)
        r->limit_wait = new_wait(r);
    struct s3_limit_wait *w = r->limit_wait;

    if (w == NULL)
        return NULL;
    CHECK(!loop_timer_pending(&w->timer));
    w->of_bucket.tokens = w->of_key.tokens = tokens;
    throttles_claim(g->throttles, &w->of_bucket, loop_now_ms(g->loop));
    throttles_claim(g->throttles, &w->of_key, loop_now_ms(g->loop));
    return w;
}

bool s3_await_limits(struct s3_request *r, uint32_t operations, uint64_t bytes, void (*resume)(void *arg), void *arg)
{
    struct s3_limit_wait *w = claim(r, (struct token_claim){.bytes = bytes, .operations = operations});

    if (w == NULL || !keep_waiting(w))
        return true;
    w->resume = resume;
    w->arg = arg;
    r->was_limited = true;
    s3_queue_enter(r);
    return false;
}

void s3_charge_limits(struct s3_request *r, uint64_t bytes)
{
    (void)claim(r, (struct token_claim){.bytes = bytes});
}
