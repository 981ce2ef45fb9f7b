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
