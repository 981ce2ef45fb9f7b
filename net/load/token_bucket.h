/* Enforces a rate_limit, with a burst of one second.
 *
 * A request claims its tokens when it arrives, and may run once all earlier claims are paid for.  So requests keep
 * their order without a list, and one that is larger than the burst runs and leaves a debt.  No lock and no clock. */
#ifndef DFS_NET_LOAD_TOKEN_BUCKET_H
#define DFS_NET_LOAD_TOKEN_BUCKET_H

#include "net/load/rate_limit.h"

/* Zeroed, it has no limit. */
struct token_bucket {
    struct token_account {
        double per_s;
        double claimed, earned; /* since the start */
    } bytes, operations;
    uint64_t updated_ms;
};

struct token_claim {
    uint64_t bytes, operations;

    /* private */
    double earlier_bytes, earlier_operations;
};

/* The new limit also applies to the claims that are waiting. */
void token_bucket_set(struct token_bucket *b, struct rate_limit limit, uint64_t now_ms);
/* Takes the tokens that the claim names. */
void token_bucket_claim(struct token_bucket *b, struct token_claim *c, uint64_t now_ms);
/* How long its request must still wait; 0: it may run. */
uint64_t token_bucket_wait_ms(struct token_bucket *b, const struct token_claim *c, uint64_t now_ms);
/* The same for a claim of these tokens that would be made now. */
uint64_t token_bucket_expected_wait_ms(const struct token_bucket *b, const struct token_claim *c, uint64_t now_ms);
/* The same for any request that would arrive now. */
uint64_t token_bucket_debt_ms(struct token_bucket *b, uint64_t now_ms);
/* Returns the tokens of a request that will not run.  All that wait move up, so many refunds at once cause a burst. */
void token_bucket_refund(struct token_bucket *b, const struct token_claim *c);

#endif
