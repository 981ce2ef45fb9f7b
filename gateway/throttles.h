/* The token buckets that the loops of a gateway share, one for each name (net/load/tenant.h) that has a limit.  Any
 * thread.  While no name has a limit, no call takes a lock. */
#ifndef DFS_GATEWAY_THROTTLES_H
#define DFS_GATEWAY_THROTTLES_H

#include "net/load/token_bucket.h"

/* A request that waits asks again after at most this time, because its limit may have been raised. */
#define THROTTLE_POLL_MS 250u

struct throttles;

struct throttle_claim {
    const char *name; /* borrowed */
    struct token_claim tokens;

    /* private */
    uint64_t serial; /* of the bucket that has the claim, or 0 */
};

/* DFS_ENOMEM. */
int throttles_new(struct throttles **out);
/* NULL is allowed. */
void throttles_free(struct throttles *t);
/* Sets or removes a limit.  The caller repeats this while the name is in use, or the limit is forgotten after ten
 * minutes.  Without memory a new limit has no effect. */
void throttles_set(struct throttles *t, const char *name, struct rate_limit limit, uint64_t now_ms);
/* Whether no name has a limit. */
bool throttles_are_unused(const struct throttles *t);

/* As the functions of token_bucket.h.  A name without a limit never waits. */
void throttles_claim(struct throttles *t, struct throttle_claim *c, uint64_t now_ms);
uint64_t throttles_wait_ms(struct throttles *t, const struct throttle_claim *c, uint64_t now_ms);
bool throttles_is_in_debt(struct throttles *t, const char *name, uint64_t now_ms);
void throttles_refund(struct throttles *t, const struct throttle_claim *c);

#endif
