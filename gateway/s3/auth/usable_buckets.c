#include "gateway/s3/auth/usable_buckets.h"

#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/cache.h"
#include "gateway/s3/auth/policy_context.h"
#include "gateway/s3/auth/session.h"

#define EXAMPLES_MAX 16u /* of one policy for one bucket */

/* Of the resources in one request's examples that were denied.  A decision takes time in proportion to that length, and the
 * holder of a key can write a session's policy that would otherwise take minutes for 10,000 buckets. */
#define DENIED_BYTES_MAX (1u << 20)

static bool allows(const struct s3_request *r, const S3__Bucket *bucket, const char *action, const char *key)
{
    return s3_allows(r,
                     &(struct s3_access){.action = action, .right = S3__RIGHT__READ, .bucket = bucket, .key = key, .prefix = ""});
}

static bool allows_list(const struct s3_request *r, const S3__Bucket *bucket, const char *prefix)
{
    return s3_allows(
        r,
        &(struct s3_access){
            .action = "s3:ListBucket", .right = S3__RIGHT__READ, .bucket = bucket, .key = "", .prefix = prefix, .delimiter = "/"});
}

static bool allows_object(const struct s3_request *r, const S3__Bucket *bucket, const char *key)
{
    return allows(r, bucket, "s3:GetObject", key) || allows(r, bucket, "s3:PutObject", key) ||
           allows(r, bucket, "s3:DeleteObject", key) || allows_list(r, bucket, key);
}

/* The examples are copied first, because a decision may evict the policy from the cache. */
static bool allows_example(const struct s3_request *r, const S3__Bucket *bucket, const struct policy *policy, size_t *denied_bytes)
{
    char examples[EXAMPLES_MAX][POLICY_EXAMPLE_BYTES];
    struct policy_context context;

    if (policy == NULL || *denied_bytes >= DENIED_BYTES_MAX)
        return false;
    policy_context_init(&context, r, &(struct s3_access){.action = "s3:GetObject", .bucket = bucket, .key = ""}, 0);
    size_t count = policy_examples(policy, &context.request, examples, EXAMPLES_MAX);

    for (size_t i = 0; i < count; i++) {
        if (allows_object(r, bucket, examples[i]))
            return true;
        *denied_bytes += strlen(bucket->entry->name) + strlen(examples[i]);
    }
    return false;
}

static const struct policy *policy_of(const struct s3_request *r, const S3__AccessKey *key)
{
    return key != NULL && key->policy[0] != '\0' ? s3_auth_key_policy(r->gateway->auth, key) : NULL;
}

bool s3_can_use_bucket(const struct s3_request *r, S3__BucketEntry *entry, size_t *denied_bytes)
{
    S3__Bucket bucket = S3__BUCKET__INIT;

    bucket.entry = entry;
    bucket.versioning = S3__VERSIONING__ENABLED; /* so that each action is judged alone */
    return (!s3_follows_minio(r) && s3_has_permit(r->signer, entry->id)) || allows_list(r, &bucket, "") ||
           (s3_follows_minio(r) && allows(r, &bucket, "s3:GetBucketLocation", "")) || allows_object(r, &bucket, "x") ||
           allows_example(r, &bucket, policy_of(r, r->signer), denied_bytes) ||
           allows_example(r, &bucket, policy_of(r, r->account), denied_bytes) ||
           (r->session != NULL && allows_example(r, &bucket, r->session->policy, denied_bytes));
}
