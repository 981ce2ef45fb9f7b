/* Compares a rule with the stored ones, and only if it reaches further asks for one object under its prefix. */
#include "gateway/s3/admin/lifecycle_guard.h"

#include <string.h>

#include "gateway/s3/base/lifecycle.h"

enum exposure { EXPOSES_CURRENT = 1 << 0, EXPOSES_NONCURRENT = 1 << 1 };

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

/* The kinds of versions that the wanted rule with this index may expire earlier than the bucket's stored rules do.  Uploads and
 * lone delete markers are not objects, and do not count. */
static unsigned exposed_by(const S3__Bucket *stored, const S3__Usage *usage, const S3__Bucket *wanted, size_t index)
{
    const S3__LifecycleRule *rule = wanted->lifecycle[index];
    bool may_have_noncurrent = usage->old_objects != 0 || makes_noncurrent(wanted, rule->prefix);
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
    return (exposes_current ? EXPOSES_CURRENT : 0u) | (exposes_noncurrent ? EXPOSES_NONCURRENT : 0u);
}

int s3_admin_rule_exposes(struct s3_caller c, const S3__Result *stored, const S3__Bucket *wanted, size_t index, bool *out)
{
    unsigned exposed = exposed_by(stored->bucket, stored->usage, wanted, index);
    S3__List list = S3__LIST__INIT;
    S3__Result *page = NULL;

    *out = false;
    if (exposed == 0)
        return 0;
    list.listing = (exposed & EXPOSES_NONCURRENT) != 0 ? S3__LISTING__VERSIONS : S3__LISTING__OBJECTS;
    list.prefix = wanted->lifecycle[index]->prefix;
    list.limit = 1;
    int rc = s3_caller_call(c, stored->bucket->entry, S3_CALL(LIST, list, &list), &page);

    *out = rc == 0 && (page->n_items > 0 || page->is_truncated);
    return rc;
}
