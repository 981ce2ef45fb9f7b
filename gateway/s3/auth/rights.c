/* Decides whether the sender of a request may do something.  DESIGN.md has the rules. */
#include <stdlib.h>

#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/cache.h"
#include "gateway/s3/auth/minio_rules.h"
#include "gateway/s3/auth/policy_context.h"
#include "gateway/s3/auth/session.h"
#include "gateway/s3/base/names.h"
#include "gateway/s3/base/public_access.h"
#include "needle/check.h"

#define IS_ONE_OF(action, ...) is_one_of(bytes_str(action), NAMES(__VA_ARGS__))

const char *s3_action_for_version(const char *action)
{
    static const struct {
        const char *current, *version;
    } actions[] = {
        {"s3:GetObject", "s3:GetObjectVersion"},
        {"s3:GetObjectAttributes", "s3:GetObjectVersionAttributes"},
        {"s3:DeleteObject", "s3:DeleteObjectVersion"},
        {"s3:GetObjectAcl", "s3:GetObjectVersionAcl"},
        {"s3:PutObjectAcl", "s3:PutObjectVersionAcl"},
        {"s3:GetObjectTagging", "s3:GetObjectVersionTagging"},
        {"s3:PutObjectTagging", "s3:PutObjectVersionTagging"},
        {"s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging"},
    };
    for (size_t i = 0; i < ARRAY_LEN(actions); i++)
        if (strcmp(action, actions[i].current) == 0)
            return actions[i].version;
    return action;
}

/* Unless versioning is enabled, the null version is the object itself.  In a bucket that never had versioning, the list of versions
 * is that of the objects, and AWS takes any delete for that of a version too. */
static void add_action(struct action_list *list, const struct s3_access *a, const char *action)
{
    S3__Versioning versioning = a->bucket != NULL ? a->bucket->versioning : S3__VERSIONING__OFF;

    list->must_be_allowed[list->count] = true;
    list->v[list->count++] = a->version != NULL ? s3_action_for_version(action) : action;
    if (versioning == S3__VERSIONING__OFF && strcmp(action, "s3:ListBucketVersions") == 0)
        list->v[list->count++] = "s3:ListBucket";
    else if (versioning == S3__VERSIONING__OFF && a->version == NULL && strcmp(action, "s3:DeleteObject") == 0)
        list->v[list->count++] = "s3:DeleteObjectVersion";
    else if (versioning != S3__VERSIONING__ENABLED && a->version != NULL && strcmp(a->version, "null") == 0)
        list->v[list->count++] = action;
}

static struct action_list actions_of(const struct s3_access *a)
{
    struct action_list list = {0};

    if (strcmp(a->action, "s3:GetObjectAttributes") == 0)
        add_action(&list, a, "s3:GetObject");
    add_action(&list, a, a->action);
    return list;
}

static int compare_permit(const void *bucket_id, const void *permit)
{
    uint64_t wanted = *(const uint64_t *)bucket_id, found = (*(S3__Permit *const *)permit)->bucket;
    return (wanted > found) - (wanted < found);
}

bool s3_has_permit(const S3__AccessKey *key, uint64_t bucket)
{
    return key->n_permits != 0 && bsearch(&bucket, key->permits, key->n_permits, sizeof *key->permits, compare_permit) != NULL;
}

static bool key_allows(const S3__AccessKey *key, const struct s3_access *a)
{
    if (key == NULL || key->admin || key->n_permits == 0)
        return key != NULL && key->admin;
    S3__Permit **permit = bsearch(&a->bucket->entry->id, key->permits, key->n_permits, sizeof *key->permits, compare_permit);
    return permit != NULL && (*permit)->right >= a->right;
}

static bool is_public(S3__Acl acl)
{
    return acl == S3__ACL__PUBLIC_READ || acl == S3__ACL__PUBLIC_READ_WRITE;
}

/* The ACL of a bucket covers lists and writes.  Only that of an object covers reading it. */
static bool acl_allows(const struct s3_request *r, const struct s3_access *a, const char *action)
{
    S3__Acl of_bucket = s3_effective_acl(a->bucket, a->bucket->acl);
    S3__Acl of_object = s3_effective_acl(a->bucket, a->object != NULL ? a->object->acl : S3__ACL__PRIVATE);

    if (s3_serves_everybody(a->bucket) && strcmp(action, "s3:GetObject") == 0)
        return true;
    if (is_public(of_object) && IS_ONE_OF(action, "s3:GetObject", "s3:GetObjectVersion"))
        return true;
    if (is_public(of_bucket) && IS_ONE_OF(action, "s3:ListBucket", "s3:ListBucketVersions", "s3:ListBucketMultipartUploads"))
        return true;
    if (of_bucket != S3__ACL__PUBLIC_READ_WRITE)
        return false;
    /* Whoever uploads an object may give it an ACL and tags, but may not change those of an object that exists. */
    if (IS_ONE_OF(action, "s3:PutObjectAcl", "s3:PutObjectTagging"))
        return strcmp(r->operation->action, "s3:PutObject") == 0;
    return IS_ONE_OF(action, "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts");
}

/* If a request has several addresses, nobody knows which of them is that of its client, so each must be allowed. */
static enum policy_effect effect_on_all(const struct policy *policy, const struct s3_request *r, const struct action_list *actions,
                                        struct policy_request q)
{
    enum policy_effect effect = POLICY_ALLOW;
    union addr_socket sources[SENDER_ADDRESSES_MAX + FORWARDED_MAX];
    uint32_t count = r->sender.address_count;

    memcpy(sources, r->sender.addresses, sizeof r->sender.addresses);
    if ((policy_keys(policy) & KEY(SOURCE_IP)) != 0) {
        struct forwarded claims = sender_claims(&r->sender, &r->http->head);

        memcpy(&sources[count], claims.clients, claims.count * sizeof *sources);
        count += claims.count;
    }
    for (uint32_t k = 0; k < count; k++) {
        q.source = &sources[k].any;
        for (size_t i = 0; i < actions->count; i++) {
            q.action = actions->v[i];
            enum policy_effect one = policy_evaluate(policy, &q);
            if (one == POLICY_DENY)
                return POLICY_DENY;
            if (one == POLICY_SILENT && actions->must_be_allowed[i])
                effect = POLICY_SILENT;
        }
    }
    return effect;
}

/* `policy` is NULL if it cannot be parsed. */
static enum policy_effect effect_of(const struct policy *policy, bool must_be_named, const struct s3_request *r,
                                    const struct s3_access *a, const struct action_list *actions)
{
    struct policy_context context;
    struct action_list translated;
    struct sent_request sent;

    if (policy == NULL || r->sender.address_count == 0)
        return POLICY_DENY;
    policy_context_init(&context, r, a, policy_keys(policy));
    context.request.must_be_named = must_be_named;
    context.request.compares_bytes = policy_is_imported(policy);
    if (policy_is_minio(policy)) {
        translated = minio_translate_access(r, a, &context.request);
        actions = &translated;
    }
    enum policy_effect effect = effect_on_all(policy, r, actions, context.request), as_sent = POLICY_DENY;

    if (effect == POLICY_DENY || !policy_is_imported(policy) || !minio_may_differ(r, policy_keys(policy)))
        return effect;
    if (minio_describe_as_sent(&sent, r, a, policy_keys(policy), &context.request))
        as_sent = effect_on_all(policy, r, actions, context.request);
    sent_request_release(&sent);
    return as_sent == POLICY_ALLOW ? effect : as_sent;
}

static enum policy_effect effect_of_bucket(const struct s3_request *r, const struct s3_access *a, const struct action_list *actions)
{
    if (a->bucket->policy[0] == '\0')
        return POLICY_SILENT;
    if (r->signer != NULL && r->signer->admin &&
        IS_ONE_OF(a->action, "s3:GetBucketPolicy", "s3:PutBucketPolicy", "s3:DeleteBucketPolicy"))
        return POLICY_ALLOW;
    const struct policy *policy = s3_auth_policy(r->gateway->auth, a->bucket);
    bool is_restricted = a->ignores_public || s3_public_block(a->bucket).restricts_policy;
    return effect_of(policy, policy != NULL && is_restricted && policy_is_public(policy), r, a, actions);
}

static bool has_key_policy(const struct s3_request *r)
{
    return r->signer != NULL && r->signer->policy[0] != '\0';
}

static enum policy_effect effect_of_key(const struct s3_request *r, const struct s3_access *a, const struct action_list *actions)
{
    return has_key_policy(r) ? effect_of(s3_auth_key_policy(r->gateway->auth, r->signer), false, r, a, actions) : POLICY_SILENT;
}

static bool has_account_policy(const struct s3_request *r)
{
    return r->account != NULL && r->account->policy[0] != '\0';
}

/* The policy of a session or a service account only limits what its parent may do. */
static bool child_allows(const struct s3_request *r, const struct s3_access *a, const struct action_list *actions)
{
    if (has_account_policy(r) && effect_of(s3_auth_key_policy(r->gateway->auth, r->account), false, r, a, actions) != POLICY_ALLOW)
        return false;
    return r->session == NULL || r->session->policy == NULL || effect_of(r->session->policy, false, r, a, actions) == POLICY_ALLOW;
}

bool s3_follows_minio(const struct s3_request *r)
{
    const struct policy *policy = has_key_policy(r) ? s3_auth_key_policy(r->gateway->auth, r->signer) : NULL;

    return r->account != NULL || (policy != NULL && policy_is_minio(policy));
}

static bool parent_allows(const struct s3_request *r, const struct s3_access *a, const struct action_list *actions)
{
    enum policy_effect of_key = effect_of_key(r, a, actions), of_bucket = effect_of_bucket(r, a, actions);

    if (of_key == POLICY_DENY || of_bucket == POLICY_DENY)
        return false;
    if (of_key == POLICY_ALLOW || of_bucket == POLICY_ALLOW || key_allows(r->signer, a))
        return true;
    return !a->ignores_public && acl_allows(r, a, actions->v[0]);
}

bool s3_allows(const struct s3_request *r, const struct s3_access *access)
{
    struct action_list actions = actions_of(access);

    if (child_allows(r, access, &actions) && parent_allows(r, access, &actions))
        return true;
    if (strcmp(access->action, "s3:ListBucketVersions") != 0 || !s3_follows_minio(r))
        return false;
    struct s3_access as_list = *access;
    as_list.counts_as_list = true;
    return child_allows(r, &as_list, &actions) && parent_allows(r, &as_list, &actions);
}

/* For what no bucket can decide: the effect of the key's policy, or a Deny if a child's policy does not allow the action. */
static enum policy_effect effect_without_bucket(const struct s3_request *r, const char *action)
{
    const struct s3_access access = {.action = action, .key = ""};
    struct action_list actions = actions_of(&access);

    return r->signer != NULL && child_allows(r, &access, &actions) ? effect_of_key(r, &access, &actions) : POLICY_DENY;
}

bool s3_sees_all_buckets(const struct s3_request *r)
{
    enum policy_effect effect = effect_without_bucket(r, "s3:ListAllMyBuckets");

    return effect == POLICY_ALLOW || (effect == POLICY_SILENT && r->signer->admin);
}

bool s3_may_assume_roles(const struct s3_request *r)
{
    return effect_without_bucket(r, POLICY_ASSUME_ROLE) != POLICY_DENY;
}

/* Otherwise a key could escape its policy, and a session its expiry, by creating another key. */
bool s3_signer_is_operator(const struct s3_request *r)
{
    return r->signer != NULL && r->signer->admin && !has_key_policy(r) && r->session == NULL && r->account == NULL;
}

bool s3_signer_has_right(const struct s3_request *r, S3__Right right)
{
    return has_key_policy(r) || key_allows(r->signer, &(struct s3_access){.right = right, .bucket = r->bucket});
}

/* ---- the request's own operation ---- */

static struct s3_access access_of(const struct s3_request *r)
{
    return (struct s3_access){.action = r->operation->action, .right = r->operation->right, .bucket = r->bucket, .key = r->key,
                              .version = s3_param(r, "versionId")};
}

static bool require(struct s3_request *r, const struct s3_access *access)
{
    return (r->bucket != NULL && s3_allows(r, access)) || s3_fail(r, S3_ACCESS_DENIED);
}

/* For the creation of a bucket, and its settings.  In MinIO's dialect, the key's policy must allow each. */
static bool forbids_creation(const struct s3_request *r, enum policy_effect effect)
{
    return effect == POLICY_DENY || (effect == POLICY_SILENT && !r->signer->admin && !r->signer->may_create && s3_follows_minio(r));
}

/* MinIO shows the buckets that a key can use even if it is denied the list of all. */
static bool may_list_buckets(const struct s3_request *r)
{
    return effect_without_bucket(r, r->operation->action) != POLICY_DENY || s3_follows_minio(r);
}

/* If the bucket exists, CreateBucket changes nothing, and only says whether the signer may write to it. */
static bool authorize_creation(struct s3_request *r)
{
    const struct s3_access writing = {.action = "s3:PutObject", .right = S3__RIGHT__WRITE, .bucket = r->bucket, .key = ""};
    struct action_list actions = actions_of(&writing);
    enum policy_effect effect = effect_without_bucket(r, "s3:CreateBucket");

    if (forbids_creation(r, effect))
        return s3_fail(r, S3_ACCESS_DENIED);
    if (r->bucket != NULL)
        return parent_allows(r, &writing, &actions) || s3_fail(r, S3_BUCKET_ALREADY_EXISTS);
    return r->signer->admin || r->signer->may_create || effect == POLICY_ALLOW ||
           s3_failf(r, S3_ACCESS_DENIED,
                    "Only a key that was made with -create or -admin, or whose policy allows it, may create buckets.");
}

/* The document will name the keys, each with a version or without. */
static bool preauthorize_batch(struct s3_request *r, struct s3_access *access)
{
    access->key = access->version = NULL;
    if (s3_allows(r, access))
        return true;
    access->version = "";
    return require(r, access);
}

bool s3_preauthorize(struct s3_request *r)
{
    const struct s3_operation *op = r->operation;
    struct s3_access access = access_of(r);

    access.is_preliminary = true;
    if ((op->flags & S3_FOR_ADMINS) != 0)
        return s3_signer_is_operator(r) || s3_fail(r, S3_ACCESS_DENIED);
    if (op->target == S3_ON_SERVICE)
        return may_list_buckets(r) || s3_fail(r, S3_ACCESS_DENIED);
    if (strcmp(op->action, "s3:CreateBucket") == 0)
        return authorize_creation(r);
    if (op->target == S3_ON_BUCKET && strcmp(op->action, "s3:DeleteObject") == 0)
        return preauthorize_batch(r, &access);
    return (op->flags & S3_SELF_AUTHORIZED) != 0 || require(r, &access);
}

bool s3_authorize(struct s3_request *r, const S3__Object *object, const S3__Object *written)
{
    struct s3_access access = access_of(r);

    access.object = object;
    access.written = written;
    return require(r, &access);
}

bool s3_allows_every_key(const struct s3_request *r, const S3__Object *object, const S3__Object *written)
{
    struct s3_access access = access_of(r);

    access.key = NULL;
    access.is_every_object = true;
    access.object = object;
    access.written = written;
    return s3_allows(r, &access);
}

bool s3_allows_new_object(const struct s3_request *r, const S3__Object *object)
{
    const char *const actions[] = {
        "s3:PutObject",
        object->acl != S3__ACL__PRIVATE ? "s3:PutObjectAcl" : NULL,
        object->n_tags != 0 ? "s3:PutObjectTagging" : NULL,
        object->lock_mode != S3__LOCK_MODE__UNLOCKED ? "s3:PutObjectRetention" : NULL,
        object->has_legal_hold ? "s3:PutObjectLegalHold" : NULL,
    };
    struct s3_access access = {.right = S3__RIGHT__WRITE, .bucket = r->bucket, .key = r->key, .written = object};

    for (size_t i = 0; i < ARRAY_LEN(actions); i++)
        if ((access.action = actions[i]) != NULL && !s3_allows(r, &access))
            return false;
    return true;
}

bool s3_authorize_new_object(struct s3_request *r, const S3__Object *object)
{
    return (r->bucket != NULL && s3_allows_new_object(r, object)) || s3_fail(r, S3_ACCESS_DENIED);
}

bool s3_authorize_new_bucket(struct s3_request *r, const S3__Bucket *settings)
{
    const char *const actions[] = {
        settings->acl != S3__ACL__PRIVATE ? "s3:PutBucketAcl" : NULL,
        settings->n_tags != 0 ? "s3:PutBucketTagging" : NULL,
        settings->lock_enabled ? "s3:PutBucketObjectLockConfiguration" : NULL,
        settings->lock_enabled ? "s3:PutBucketVersioning" : NULL,
        settings->ownership != S3__OWNERSHIP__OWNERSHIP_UNSET ? "s3:PutBucketOwnershipControls" : NULL,
    };

    for (size_t i = 0; i < ARRAY_LEN(actions); i++)
        if (actions[i] != NULL && forbids_creation(r, effect_without_bucket(r, actions[i])))
            return s3_failf(r, S3_ACCESS_DENIED, "The settings of the new bucket need the action %s.", actions[i]);
    return true;
}

static uint64_t keys_of(const struct policy *policy)
{
    return policy != NULL ? policy_keys(policy) : 0;
}

bool s3_needs_existing_tags(const struct s3_request *r)
{
    const struct action *action = action_named(r->operation->action);
    uint64_t keys = r->session != NULL ? keys_of(r->session->policy) : 0;

    if (r->bucket->policy[0] != '\0')
        keys |= keys_of(s3_auth_policy(r->gateway->auth, r->bucket));
    if (has_key_policy(r))
        keys |= keys_of(s3_auth_key_policy(r->gateway->auth, r->signer));
    if (has_account_policy(r))
        keys |= keys_of(s3_auth_key_policy(r->gateway->auth, r->account));
    return action != NULL && (keys & action->keys & KEY(EXISTING_TAG)) != 0;
}
