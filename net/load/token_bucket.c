/* Keeps one account for bytes and one for operations. */
#include "net/load/token_bucket.h"

#include "needle/bytes.h"

static void earn(struct token_account *a, double tokens)
{
    double most = a->claimed + a->per_s;

    a->earned += tokens;
    if (a->earned > most)
        a->earned = most;
}

/* The times of different threads may be slightly out of order. */
static void advance(struct token_bucket *b, uint64_t now_ms)
{
    if (now_ms <= b->updated_ms)
        return;
    double passed_s = (double)(now_ms - b->updated_ms) / 1000;

    earn(&b->bytes, b->bytes.per_s * passed_s);
    earn(&b->operations, b->operations.per_s * passed_s);
    b->updated_ms = now_ms;
}

static void set_rate(struct token_account *a, uint64_t per_s)
{
    if (a->per_s == 0)
        a->earned = a->claimed + (double)per_s;
    a->per_s = (double)per_s;
    earn(a, 0);
}

void token_bucket_set(struct token_bucket *b, struct rate_limit limit, uint64_t now_ms)
{
    advance(b, now_ms);
    set_rate(&b->bytes, limit.bytes_per_s);
    set_rate(&b->operations, limit.iops);
}

void token_bucket_claim(struct token_bucket *b, struct token_claim *c, uint64_t now_ms)
{
    advance(b, now_ms);
    c->earlier_bytes = b->bytes.claimed;
    c->earlier_operations = b->operations.claimed;
    b->bytes.claimed += (double)c->bytes;
    b->operations.claimed += (double)c->operations;
}

static uint64_t until_earned_ms(const struct token_account *a, double tokens)
{
    if (a->per_s == 0 || a->earned >= tokens)
        return 0;
    return (uint64_t)((tokens - a->earned) * 1000 / a->per_s) + 1;
}

uint64_t token_bucket_wait_ms(struct token_bucket *b, const struct token_claim *c, uint64_t now_ms)
{
    uint64_t wait_ms = 0;

    advance(b, now_ms);
    if (c->bytes != 0)
        wait_ms = until_earned_ms(&b->bytes, c->earlier_bytes);
    if (c->operations != 0)
        wait_ms = max_u64(wait_ms, until_earned_ms(&b->operations, c->earlier_operations));
    return wait_ms;
}

uint64_t token_bucket_expected_wait_ms(const struct token_bucket *b, const struct token_claim *c, uint64_t now_ms)
{
    struct token_bucket bucket = *b;
    struct token_claim claim = *c;

    token_bucket_claim(&bucket, &claim, now_ms);
    return token_bucket_wait_ms(&bucket, &claim, now_ms);
}

uint64_t token_bucket_debt_ms(struct token_bucket *b, uint64_t now_ms)
{
    advance(b, now_ms);
    return max_u64(until_earned_ms(&b->bytes, b->bytes.claimed), until_earned_ms(&b->operations, b->operations.claimed));
}

void token_bucket_refund(struct token_bucket *b, const struct token_claim *c)
{
    earn(&b->bytes, (double)c->bytes);
    earn(&b->operations, (double)c->operations);
}
