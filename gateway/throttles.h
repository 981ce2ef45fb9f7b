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

/* Counts a request that a limit slows down.  Zeroed, it is not taken. */
struct throttle_seat {
    const char *name; /* borrowed */
    uint64_t serial;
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
uint64_t throttles_expected_wait_ms(struct throttles *t, const struct throttle_claim *c, uint64_t now_ms);
uint64_t throttles_debt_ms(struct throttles *t, const char *name, uint64_t now_ms);
void throttles_refund(struct throttles *t, const struct throttle_claim *c);
/* Whether the name has a limit in bytes per second. */
bool throttles_limit_bytes(struct throttles *t, const char *name);

/* Sets the number of seats, which all names share.  It is 0 at first. */
void throttles_set_seats(struct throttles *t, uint32_t seats);
/* Unless the seat is forced, a name gets a further one only while it has fewer than are free.  So one name alone gets half of
 * them, and a newcomer finds some.  Returns false if it gets none.  A name without a limit needs none. */
bool throttles_take_seat(struct throttles *t, const char *name, bool is_forced, struct throttle_seat *seat);
/* It does nothing if the seat is not taken. */
void throttles_leave_seat(struct throttles *t, struct throttle_seat *seat);

#endif
