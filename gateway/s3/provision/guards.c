/* Compares declared locks, policies and lifecycle rules with the stored ones. */
#include "gateway/s3/provision/guards.h"

#include <string.h>

#include "gateway/s3/auth/policy.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/public_access.h"
#include "needle/err.h"

/* ---- the lock ---- */

bool s3_lock_differs(const S3__Bucket *stored, const S3__Bucket *wanted)
{
    if (stored->lock_enabled != wanted->lock_enabled)
        return true;
    return wanted->lock_mode != S3__LOCK_MODE__UNLOCKED &&
           (stored->lock_mode != wanted->lock_mode || s3_retention_days(stored) != s3_retention_days(wanted));
}

const char *s3_objection_to_lock(const S3__Bucket *stored, const S3__Bucket *wanted)
{
    if (stored->lock_enabled && !wanted->lock_enabled)
        return "object lock cannot be disabled";
    if (stored->lock_mode == S3__LOCK_MODE__COMPLIANCE && wanted->lock_mode != S3__LOCK_MODE__COMPLIANCE)
        return "governance mode would weaken its lock, which only PutObjectLockConfiguration may do";
    if (s3_retention_days(wanted) < s3_retention_days(stored))
        return "a shorter retention would weaken its lock, which only PutObjectLockConfiguration may do";
    return NULL;
}

/* ---- the policy ---- */

/* The holder does not check this, because PutBucketPolicy does. */
const char *s3_objection_to_policy(const S3__Bucket *stored, const S3__Bucket *wanted)
{
    struct policy *policy = NULL;
    char why[POLICY_WHY_MAX];

    if (wanted->policy[0] == '\0' || !s3_public_block(stored).blocks_policy)
        return NULL;
    int rc = policy_parse(bytes_str(wanted->policy), stored->entry != NULL ? stored->entry->name : "", &policy, why);

    if (rc != 0)
        return dfs_err_text(rc);
    bool is_public = policy_is_public(policy);

    policy_free(policy);
    return is_public ? S3_PUBLIC_POLICY_BLOCKED : NULL;
}

/* ---- lifecycle rules ---- */

static bool requires_tag(const S3__LifecycleRule *rule, const S3__Pair *tag)
{
    for (size_t i = 0; i < rule->n_tags; i++)
        if (strcmp(rule->tags[i]->name, tag->name) == 0 && strcmp(rule->tags[i]->value, tag->value) == 0)
            return true;
    return false;
}

/* Whether `wide` applies to every object that `narrow` applies to.  The latter is declared, and so has no condition on the size. */
static bool includes(const S3__LifecycleRule *wide, const S3__LifecycleRule *narrow)
{
    if (!wide->enabled || s3_has_size_above(wide) || wide->size_below != 0)
        return false;
    for (size_t i = 0; i < wide->n_tags; i++)
        if (!requires_tag(narrow, wide->tags[i]))
            return false;
    return strncmp(narrow->prefix, wide->prefix, strlen(wide->prefix)) == 0;
}

unsigned s3_rule_exposes(const S3__Bucket *stored, const S3__LifecycleRule *rule)
{
    bool exposes_current = rule->expiry_days != 0, exposes_noncurrent = rule->noncurrent_days != 0;

    for (size_t i = 0; i < stored->n_lifecycle; i++) {
        const S3__LifecycleRule *earlier = stored->lifecycle[i];

        if (!includes(earlier, rule))
            continue;
        if (earlier->expiry_days != 0 && earlier->expiry_days <= rule->expiry_days)
            exposes_current = false;
        if (earlier->noncurrent_days != 0 && earlier->noncurrent_days <= rule->noncurrent_days &&
            earlier->noncurrent_kept <= rule->noncurrent_kept)
            exposes_noncurrent = false;
    }
    return (exposes_current ? S3_EXPOSES_CURRENT : 0u) | (exposes_noncurrent ? S3_EXPOSES_NONCURRENT : 0u);
}
