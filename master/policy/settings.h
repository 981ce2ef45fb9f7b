/* The settings of a policy that have a single value, each described once for requests, JSON, comparisons and sentences.
 *
 * The code has several values that depend on each other, so it has its own functions (net/cluster/code_policy.h).  Pure; any
 * thread. */
#ifndef DFS_MASTER_POLICY_SETTINGS_H
#define DFS_MASTER_POLICY_SETTINGS_H

#include "master/raft/fsm_policies.h"
#include "net/text/fields.h"
#include "net/text/reporter.h"

struct policy_setting {
    enum policy_field bit;
    struct field field;                /* of struct collection_policy, under its name in JSON */
    const char *parameter, *expected;  /* of a request, and the description of a valid value */
    const char *noun, *label;          /* in a sentence, and on the status page */
    struct phrase (*phrase)(uint64_t); /* shows a number with its unit; NULL for other values */
};

/* In the order in which they are shown.  The last row is {0}. */
extern const struct policy_setting policy_settings[];

/* The value as people read it. */
struct phrase policy_setting_phrase(const struct policy_setting *s, const struct collection_policy *p);
/* The settings, including the code, that only one of the policies has, or that have different values (enum policy_field). */
uint32_t policy_differences(const struct collection_policy *a, const struct collection_policy *b);
/* The settings whose value means "none", so that a policy must not set them (enum policy_field). */
uint32_t policy_disabled_settings(const struct collection_policy *p);

#endif
