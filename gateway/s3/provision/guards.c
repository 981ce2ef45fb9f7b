/* Compares the wanted settings of a bucket with the stored ones. */
#include "gateway/s3/provision/guards.h"

#include <string.h>

#include "gateway/s3/auth/policy.h"
#include "gateway/s3/base/bucket_switches.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/public_access.h"
#include "needle/err.h"

/* ---- the lock ---- */

static bool lock_differs(const S3__Bucket *stored, const S3__Bucket *wanted)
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

/* Whether `wide` applies to every object that `narrow` applies to. */
static bool includes(const S3__LifecycleRule *wide, const S3__LifecycleRule *narrow)
{
    if (!wide->enabled || (s3_has_size_above(wide) && (!s3_has_size_above(narrow) || narrow->size_above < wide->size_above)) ||
        (wide->size_below != 0 && (narrow->size_below == 0 || narrow->size_below > wide->size_below)))
        return false;
    for (size_t i = 0; i < wide->n_tags; i++)
        if (!requires_tag(narrow, wide->tags[i]))
            return false;
    return strncmp(narrow->prefix, wide->prefix, strlen(wide->prefix)) == 0;
}

static bool expires_current(const S3__LifecycleRule *rule)
{
    return rule->enabled && (rule->expiry_days != 0 || rule->expiry_s != 0);
}

/* Whether some rule turns current objects under the prefix into noncurrent versions, without a request of a client. */
static bool makes_noncurrent(const S3__Bucket *wanted, const char *prefix)
{
    for (size_t i = 0; i < wanted->n_lifecycle; i++) {
        const S3__LifecycleRule *rule = wanted->lifecycle[i];

        if (expires_current(rule) && strncmp(rule->prefix, prefix, min_u64(strlen(rule->prefix), strlen(prefix))) == 0)
            return true;
    }
    return false;
}

unsigned s3_rule_exposes(const S3__Bucket *stored, const S3__Usage *usage, const S3__Bucket *wanted, size_t index)
{
    const S3__LifecycleRule *rule = wanted->lifecycle[index];
    bool may_have_noncurrent = usage == NULL || usage->old_objects != 0 || makes_noncurrent(wanted, rule->prefix);
    bool exposes_current = expires_current(rule);
    bool exposes_noncurrent = rule->enabled && rule->noncurrent_days != 0 && may_have_noncurrent;

    for (size_t i = 0; i < stored->n_lifecycle; i++) {
        const S3__LifecycleRule *earlier = stored->lifecycle[i];

        if (!includes(earlier, rule))
            continue;
        if ((earlier->expiry_days != 0 && earlier->expiry_days <= rule->expiry_days) ||
            (earlier->expiry_s != 0 && earlier->expiry_s <= rule->expiry_s))
            exposes_current = false;
        if (earlier->noncurrent_days != 0 && earlier->noncurrent_days <= rule->noncurrent_days &&
            earlier->noncurrent_kept <= rule->noncurrent_kept)
            exposes_noncurrent = false;
    }
    return (exposes_current ? S3_EXPOSES_CURRENT : 0u) | (exposes_noncurrent ? S3_EXPOSES_NONCURRENT : 0u);
}

/* ---- any setting ---- */

bool s3_is_same_message(struct arena *arena, const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    struct bytes first = arena_pack(arena, a), second = arena_pack(arena, b);

    return first.p != NULL && second.p != NULL && bytes_eq(first, second);
}

/* A bucket that has only the list which is this setting. */
static S3__Bucket list_of(const S3__Bucket *b, S3__Setting setting)
{
    S3__Bucket list = S3__BUCKET__INIT;

    list.cors = b->cors;
    list.n_cors = setting == S3__SETTING__CORS ? b->n_cors : 0;
    list.lifecycle = b->lifecycle;
    list.n_lifecycle = setting == S3__SETTING__LIFECYCLE ? b->n_lifecycle : 0;
    list.tags = b->tags;
    list.n_tags = setting == S3__SETTING__TAGS ? b->n_tags : 0;
    return list;
}

bool s3_setting_differs(struct arena *arena, const S3__Bucket *stored, const S3__Bucket *wanted, S3__Setting setting)
{
    const S3__Bucket stored_list = list_of(stored, setting), wanted_list = list_of(wanted, setting);
    const struct bucket_switch *plain = bucket_switch_of(setting);

    if (plain != NULL)
        return bucket_switch_is_on(plain, stored) != bucket_switch_is_on(plain, wanted);
    switch (setting) {
    case S3__SETTING__PUBLIC:
        return stored->public_get != wanted->public_get;
    case S3__SETTING__QUOTA:
        return stored->quota_bytes != wanted->quota_bytes;
    case S3__SETTING__VERSIONING:
        return (stored->versioning == S3__VERSIONING__ENABLED) != (wanted->versioning == S3__VERSIONING__ENABLED);
    case S3__SETTING__LOCK:
        return lock_differs(stored, wanted);
    case S3__SETTING__POLICY:
        return strcmp(stored->policy, wanted->policy) != 0;
    case S3__SETTING__ENCRYPTION:
        return stored->encrypts != wanted->encrypts;
    default:
        return !s3_is_same_message(arena, &stored_list.base, &wanted_list.base);
    }
}
