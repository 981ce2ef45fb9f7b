/* The Condition element of a policy's statement.  Only for policy.c.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_POLICY_CONDITIONS_H
#define DFS_GATEWAY_S3_AUTH_POLICY_CONDITIONS_H

#include "gateway/s3/auth/policy_values.h"

/* Zeroed, there are none. */
struct conditions {
    struct condition *first; /* in the parser's arena */
    uint64_t keys;           /* that they test */
};

/* `element` may be NULL. */
bool conditions_parse(struct policy_parser *p, json_t *element, struct conditions *out);
/* Whether all of them hold, except those on q->unknown_keys, which are skipped.  A key outside `action_keys` has no value.  If
 * the names of several tags differ only in case, one of them is enough for a statement that `denies`, and an Allow needs all. */
bool conditions_hold(const struct conditions *all, const struct policy_request *q, uint64_t action_keys, bool denies);
/* As policy_last_turn_s(). */
uint64_t conditions_last_turn_s(const struct conditions *all, uint64_t unix_s);
/* Whether one of them admits only fixed senders or networks, as AWS requires of a statement that is not public. */
bool conditions_limit_senders(const struct conditions *all);

#endif
