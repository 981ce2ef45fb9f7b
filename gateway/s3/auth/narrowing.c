/* Statements are compared as JSON values, so an Allow that was reworded counts as withdrawn. */
#include "gateway/s3/auth/narrowing.h"

#include <jansson.h>
#include <stdlib.h>

#include "gateway/s3/auth/policy.h"
#include "gateway/s3/base/public_access.h"
#include "needle/err.h"

/* ---- policies ---- */

/* A single statement need not be in a list. */
static json_t *statement_at(const json_t *policy, size_t index)
{
    json_t *statements = json_object_get(policy, "Statement");

    return json_is_array(statements) ? json_array_get(statements, index) : index == 0 ? statements : NULL;
}

static bool has_statement(const json_t *policy, const json_t *wanted)
{
    const json_t *statement;

    for (size_t i = 0; (statement = statement_at(policy, i)) != NULL; i++)
        if (json_equal(statement, wanted))
            return true;
    return false;
}

static bool is_deny(const json_t *statement)
{
    return bytes_eq(bytes_str(json_string_value(json_object_get(statement, "Effect"))), BYTES_LIT("Deny"));
}

/* Appends the statements of the result to `kept`.  Returns how many were dropped or added, or DFS_ENOMEM. */
static int choose_statements(const json_t *policy, const json_t *limit, json_t *kept)
{
    bool has_same_dialect = (json_object_get(policy, POLICY_DIALECT) != NULL) == (json_object_get(limit, POLICY_DIALECT) != NULL);
    json_t *statement;
    int changes = 0;

    for (size_t i = 0; (statement = statement_at(policy, i)) != NULL; i++) {
        if (!is_deny(statement) && !(has_same_dialect && has_statement(limit, statement)))
            changes++;
        else if (json_array_append(kept, statement) != 0)
            return DFS_ENOMEM;
    }
    for (size_t i = 0; (statement = statement_at(limit, i)) != NULL; i++) {
        if (!is_deny(statement) || has_statement(policy, statement))
            continue;
        changes++;
        if (json_array_append(kept, statement) != 0)
            return DFS_ENOMEM;
    }
    return changes;
}

static char *text_with(struct arena *a, json_t *policy, json_t *statements)
{
    if (json_array_size(statements) == 0)
        return arena_text(a, BYTES_LIT(""));
    char *dumped = json_object_set(policy, "Statement", statements) == 0 ? json_dumps(policy, JSON_COMPACT) : NULL;
    char *text = dumped != NULL ? arena_text(a, bytes_str(dumped)) : NULL;

    free(dumped);
    return text;
}

char *policy_narrow(struct arena *a, char *policy, const char *limit)
{
    if (strcmp(policy, limit) == 0)
        return policy;
    json_t *own = json_loads(policy, 0, NULL), *other = json_loads(limit, 0, NULL), *kept = json_array();
    bool is_parsed = (own != NULL || policy[0] == '\0') && (other != NULL || limit[0] == '\0');
    int changes = is_parsed ? choose_statements(own, other, kept) : DFS_ENOMEM; /* a stored policy is valid JSON */
    char *text = changes < 0 ? NULL : changes == 0 ? policy : text_with(a, own != NULL ? own : other, kept);

    json_decref(own);
    json_decref(other);
    json_decref(kept);
    return text;
}

/* ---- buckets ---- */

/* Returns whether that has changed it. */
static bool turn_on(protobuf_c_boolean *guard, bool is_required)
{
    bool changes = is_required && !*guard;

    *guard |= is_required;
    return changes;
}

static bool add_blocks(S3__PublicAccessBlock *block, const S3__PublicAccessBlock *limit)
{
    bool has_changed = turn_on(&block->blocks_acls, limit->blocks_acls);

    has_changed |= turn_on(&block->ignores_acls, limit->ignores_acls);
    has_changed |= turn_on(&block->blocks_policy, limit->blocks_policy);
    has_changed |= turn_on(&block->restricts_policy, limit->restricts_policy);
    return has_changed;
}

static bool add_guards(S3__Bucket *bucket, const S3__Bucket *limit)
{
    bool has_changed = turn_on(&bucket->denies_trash_requests, limit->denies_trash_requests);

    if (s3_acls_are_disabled(limit) && !s3_acls_are_disabled(bucket)) {
        bucket->ownership = limit->ownership;
        has_changed = true;
    }
    if (limit->public_block != NULL)
        has_changed |= add_blocks(bucket->public_block, limit->public_block);
    return has_changed;
}

int bucket_narrow(struct arena *a, S3__Bucket *bucket, const S3__Bucket *limit)
{
    char *policy = policy_narrow(a, bucket->policy, limit->policy);

    if (bucket->public_block == NULL && limit->public_block != NULL)
        bucket->public_block = arena_message(a, &s3__public_access_block__descriptor);
    if (policy == NULL || a->failed)
        return DFS_ENOMEM;
    int changes = (bucket->public_get && !limit->public_get ? NARROWED_PUBLIC : 0) | (bucket->acl > limit->acl ? NARROWED_ACL : 0) |
                  (policy != bucket->policy ? NARROWED_POLICY : 0);

    bucket->public_get &= limit->public_get;
    bucket->acl = (S3__Acl)min_u64(bucket->acl, limit->acl);
    bucket->policy = policy;
    return changes | (add_guards(bucket, limit) ? NARROWED_GUARDS : 0);
}
