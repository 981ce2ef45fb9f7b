/* The settings of a bucket that have small documents: ACL, tags, versioning, object lock, policy and encryption. */
#include "gateway/s3/api/acl.h"
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/api/tags.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/policy.h"
#include "gateway/s3/base/bucket_documents.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/names.h"
#include "gateway/s3/base/public_access.h"
#include "gateway/s3/base/xml.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

#define LOGGED_PRINCIPALS_MAX 16u /* a policy can name thousands; `dfs s3 bucket` shows all */

static void respond_changed(struct s3_request *r)
{
    const struct s3_operation *op = r->operation;

    s3_begin(r, op->method == HTTP_DELETE || op->run == s3_put_policy || op->run == s3_put_bucket_tagging ? 204 : 200);
    if (op->run == s3_put_lifecycle)
        s3_put_transition_size(r);
    http_reply_bytes(r->http, BYTES_NONE);
}

static void on_changed(struct s3_request *r, S3__Result *result)
{
    if (result->bucket != NULL && result->bucket->entry != NULL)
        r->bucket = result->bucket;
    s3_catalog_changed(r, respond_changed);
}

void s3_change_setting(struct s3_request *r, S3__Setting setting, S3__Bucket *values)
{
    S3__Bucket defaults = S3__BUCKET__INIT;
    S3__SetBucket set = S3__SET_BUCKET__INIT;

    set.setting = setting;
    set.values = values != NULL ? values : &defaults;
    s3_call(r, r->bucket, S3_CALL(SET_BUCKET, set_bucket, &set), on_changed);
}

static bool is_text(const char *text, const char *wanted)
{
    return text != NULL && strcmp(text, wanted) == 0;
}

/* ---- ACL and tags ---- */

void s3_get_bucket_acl(struct s3_request *r)
{
    s3_begin(r, 200);
    s3_send_acl(r, r->bucket->entry->owner, s3_effective_acl(r->bucket, r->bucket->acl));
}

void s3_put_bucket_acl(struct s3_request *r)
{
    S3__Bucket values = S3__BUCKET__INIT;

    if (s3_acl_of_request(r, r->bucket->entry->owner, &values.acl) && s3_authorize(r, NULL, &(S3__Object){.acl = values.acl}))
        s3_change_setting(r, S3__SETTING__ACL, &values);
}

void s3_get_bucket_tagging(struct s3_request *r)
{
    if (r->bucket->n_tags == 0) {
        s3_fail(r, S3_NO_SUCH_TAG_SET);
        return;
    }
    s3_begin(r, 200);
    s3_send_tags(r, r->bucket->tags, r->bucket->n_tags);
}

void s3_put_bucket_tagging(struct s3_request *r)
{
    S3__Bucket values = S3__BUCKET__INIT;

    if (s3_tags_of_document(r, r->document, S3_BUCKET_TAGS_MAX, &values.tags, &values.n_tags))
        s3_change_setting(r, S3__SETTING__TAGS, &values);
}

void s3_delete_bucket_tagging(struct s3_request *r)
{
    s3_change_setting(r, S3__SETTING__TAGS, NULL);
}

/* ---- versioning ---- */

void s3_get_versioning(struct s3_request *r)
{
    struct xml_writer w;

    s3_begin(r, 200);
    xml_begin(&w, "VersioningConfiguration");
    if (r->bucket->versioning != S3__VERSIONING__OFF)
        xml_text(&w, "Status", r->bucket->versioning == S3__VERSIONING__ENABLED ? "Enabled" : "Suspended");
    if (r->bucket->states_mfa_delete)
        xml_text(&w, "MfaDelete", "Disabled");
    xml_send(r, &w);
}

void s3_put_versioning(struct s3_request *r)
{
    const struct xml_node *root = xml_document(r, "VersioningConfiguration");
    const char *status = xml_child_text(root, "Status");
    S3__Bucket values = S3__BUCKET__INIT;

    if (root == NULL)
        return;
    values.versioning = is_text(status, "Enabled") ? S3__VERSIONING__ENABLED : S3__VERSIONING__SUSPENDED;
    values.states_mfa_delete = is_text(xml_child_text(root, "MfaDelete"), "Disabled");
    if (is_text(xml_child_text(root, "MfaDelete"), "Enabled") || is_text(xml_child_text(root, "MFADelete"), "Enabled"))
        s3_failf(r, S3_NOT_IMPLEMENTED, "This server does not implement MFA delete.");
    else if (status == NULL)
        s3_fail(r, S3_ILLEGAL_VERSIONING_CONFIGURATION);
    else if (!is_text(status, "Enabled") && !is_text(status, "Suspended"))
        s3_fail(r, S3_MALFORMED_XML);
    else
        s3_change_setting(r, S3__SETTING__VERSIONING, &values);
}

/* ---- object lock ---- */

void s3_get_lock(struct s3_request *r)
{
    const S3__Bucket *b = r->bucket;
    struct xml_writer w;

    if (!b->lock_enabled) {
        s3_fail(r, S3_OBJECT_LOCK_CONFIGURATION_NOT_FOUND);
        return;
    }
    s3_begin(r, 200);
    xml_begin(&w, "ObjectLockConfiguration");
    xml_text(&w, "ObjectLockEnabled", "Enabled");
    if (b->lock_mode != S3__LOCK_MODE__UNLOCKED) {
        xml_open(&w, "Rule");
        xml_open(&w, "DefaultRetention");
        xml_text(&w, "Mode", b->lock_mode == S3__LOCK_MODE__GOVERNANCE ? "GOVERNANCE" : "COMPLIANCE");
        xml_number(&w, b->lock_years != 0 ? "Years" : "Days", b->lock_years != 0 ? b->lock_years : b->lock_days);
        xml_close(&w, "DefaultRetention");
        xml_close(&w, "Rule");
    }
    xml_send(r, &w);
}

void s3_put_lock(struct s3_request *r)
{
    const struct xml_node *root = xml_document(r, "ObjectLockConfiguration");
    struct xml_reading reading = {.arena = &r->arena};
    S3__Bucket values = S3__BUCKET__INIT;

    if (root == NULL)
        return;
    if (s3_read_lock(&reading, root, &values))
        s3_change_setting(r, S3__SETTING__LOCK, &values);
    else
        s3_fail_reading(r, &reading);
}

/* ---- policy ---- */

void s3_get_policy(struct s3_request *r)
{
    if (r->bucket->policy[0] == '\0') {
        s3_fail(r, S3_NO_SUCH_BUCKET_POLICY);
        return;
    }
    s3_begin(r, 200);
    http_reply_json_type(r->http);
    http_reply_bytes(r->http, bytes_str(r->bucket->policy));
}

struct policy_change {
    struct s3_cleanup cleanup;
    struct policy *policy;
    size_t checked, logged;                         /* principals */
    const char *unknown[LOGGED_PRINCIPALS_MAX + 1]; /* those that were logged, and NULL */
    S3__Bucket values;
};

static void free_policy(struct s3_cleanup *cleanup)
{
    policy_free(CONTAINER_OF(cleanup, struct policy_change, cleanup)->policy);
}

/* Looks up one principal after the other, and then stores the policy.  One that matches no key is no error, because the key may be
 * created later.  `result` is that for the previous principal, or NULL. */
static void check_principals(struct s3_request *r, S3__Result *result)
{
    struct policy_change *c = r->state;
    S3__Name name = S3__NAME__INIT;

    if (result != NULL && result->error == S3_INVALID_ACCESS_KEY_ID) {
        c->unknown[c->logged] = policy_principal(c->policy, c->checked - 1);
        log_warning("the new policy of the bucket '%s' names the principal '%.100s', which matches no key", r->bucket_name,
                    c->unknown[c->logged]);
        c->logged++;
    }
    do
        name.name = (char *)policy_principal(c->policy, c->checked++);
    while (name.name != NULL && is_one_of(bytes_str(name.name), c->unknown));
    if (name.name != NULL && c->logged < LOGGED_PRINCIPALS_MAX)
        s3_try_call(r, NULL, S3_CALL(HAS_KEY, has_key, &name), check_principals);
    else
        s3_change_setting(r, S3__SETTING__POLICY, &c->values);
}

void s3_put_policy(struct s3_request *r)
{
    struct policy_change *c = s3_new_state(r, sizeof *c);
    struct bytes text = bytes_skip_bom(r->document);
    char why[POLICY_WHY_MAX];

    if (c == NULL)
        return;
    *c = (struct policy_change){.cleanup.run = free_policy, .values = S3__BUCKET__INIT};
    s3_add_cleanup(r, &c->cleanup);
    int rc = policy_parse(text, r->bucket_name, &c->policy, why);
    if (rc == 0 && policy_warning(c->policy) != NULL)
        log_warning("the new policy of the bucket '%s' does not do what it says: %s", r->bucket_name,
                    policy_warning(c->policy));
    if (rc == DFS_EINVAL)
        s3_failf(r, S3_MALFORMED_POLICY, "%s", why);
    else if (rc != 0 || (c->values.policy = arena_text(&r->arena, text)) == NULL)
        s3_fail(r, S3_SLOW_DOWN);
    else if (s3_public_block(r->bucket).blocks_policy && policy_is_public(c->policy))
        s3_failf(r, S3_ACCESS_DENIED, S3_PUBLIC_POLICY_BLOCKED);
    else
        check_principals(r, NULL);
}

void s3_delete_policy(struct s3_request *r)
{
    s3_change_setting(r, S3__SETTING__POLICY, NULL);
}

/* ---- default encryption ---- */

void s3_get_encryption(struct s3_request *r)
{
    const S3__Bucket *b = r->bucket;
    struct xml_writer w;

    if (!b->encrypts && b->customer_keys == S3__CUSTOMER_KEYS__CUSTOMER_KEYS_UNSET) {
        s3_fail(r, S3_ENCRYPTION_CONFIGURATION_NOT_FOUND);
        return;
    }
    s3_begin(r, 200);
    xml_begin(&w, "ServerSideEncryptionConfiguration");
    xml_open(&w, "Rule");
    if (b->encrypts) {
        xml_open(&w, "ApplyServerSideEncryptionByDefault");
        xml_text(&w, "SSEAlgorithm", "AES256");
        xml_close(&w, "ApplyServerSideEncryptionByDefault");
    }
    xml_bool(&w, "BucketKeyEnabled", b->has_bucket_key);
    if (b->customer_keys != S3__CUSTOMER_KEYS__CUSTOMER_KEYS_UNSET) {
        xml_open(&w, "BlockedEncryptionTypes");
        xml_text(&w, "EncryptionType", b->customer_keys == S3__CUSTOMER_KEYS__BLOCKED ? "SSE-C" : "NONE");
        xml_close(&w, "BlockedEncryptionTypes");
    }
    xml_close(&w, "Rule");
    xml_send(r, &w);
}

static bool read_default_encryption(struct s3_request *r, const struct xml_node *by_default)
{
    const char *algorithm = xml_child_text(by_default, "SSEAlgorithm"), *kms_key = xml_child_text(by_default, "KMSMasterKeyID");

    if (bytes_has_iprefix(bytes_str(algorithm), BYTES_LIT("aws:kms")) || (kms_key != NULL && kms_key[0] != '\0'))
        return s3_failf(r, S3_NOT_IMPLEMENTED, "This server does not implement SSE-KMS. Use AES256.");
    if (!is_text(algorithm, "AES256"))
        return s3_fail(r, S3_MALFORMED_XML);
    return r->gateway->options->key_file[0] != '\0' ||
           s3_failf(r, S3_NOT_IMPLEMENTED, "SSE-S3 needs a gateway that was started with a key file (-s3.keyFile).");
}

static bool read_blocked_types(struct s3_request *r, const struct xml_node *blocked, S3__CustomerKeys *out)
{
    const char *type = xml_child_text(blocked, "EncryptionType");

    if (type != NULL && !is_text(type, "SSE-C") && !is_text(type, "NONE"))
        return s3_failf(r, S3_MALFORMED_XML, "A blocked EncryptionType is SSE-C or NONE.");
    if (type != NULL)
        *out = is_text(type, "SSE-C") ? S3__CUSTOMER_KEYS__BLOCKED : S3__CUSTOMER_KEYS__ALLOWED;
    return xml_has_only(r, blocked, NAMES("EncryptionType"));
}

void s3_put_encryption(struct s3_request *r)
{
    const struct xml_node *root = xml_document(r, "ServerSideEncryptionConfiguration"), *rule = xml_child(root, "Rule");
    const struct xml_node *by_default = xml_child(rule, "ApplyServerSideEncryptionByDefault");
    S3__Bucket *values = root != NULL ? s3_new_message(r, &s3__bucket__descriptor) : NULL;

    if (values == NULL || !read_blocked_types(r, xml_child(rule, "BlockedEncryptionTypes"), &values->customer_keys) ||
        (by_default != NULL && !read_default_encryption(r, by_default)))
        return;
    values->encrypts = by_default != NULL;
    values->has_bucket_key = bytes_ieq(bytes_str(xml_child_text(rule, "BucketKeyEnabled")), BYTES_LIT("true"));
    if (xml_count(root, "Rule") != 1 || (!values->encrypts && values->customer_keys == S3__CUSTOMER_KEYS__CUSTOMER_KEYS_UNSET))
        s3_fail(r, S3_MALFORMED_XML);
    else
        s3_change_setting(r, S3__SETTING__ENCRYPTION, values);
}

void s3_delete_encryption(struct s3_request *r)
{
    s3_change_setting(r, S3__SETTING__ENCRYPTION, NULL);
}

/* ---- features that this server lacks ---- */

static const struct unset_feature {
    const char *subresource;
    enum s3_error error;
    const char *root, *element, *value; /* of the document, if there is no error */
} unset_features[] = {
    {.subresource = "accelerate", .root = "AccelerateConfiguration"},
    {.subresource = "logging", .root = "BucketLoggingStatus"},
    {.subresource = "requestPayment", .root = "RequestPaymentConfiguration", .element = "Payer", .value = "BucketOwner"},
    {.subresource = "replication", .error = S3_REPLICATION_CONFIGURATION_NOT_FOUND},
    {.subresource = "website", .error = S3_NO_SUCH_WEBSITE_CONFIGURATION},
};

void s3_get_unset(struct s3_request *r)
{
    const struct unset_feature *f = unset_features;
    struct xml_writer w;

    while (strcmp(f->subresource, r->operation->subresource) != 0)
        CHECK(++f < unset_features + ARRAY_LEN(unset_features));
    if (f->error != S3_OK) {
        s3_fail(r, f->error);
        return;
    }
    s3_begin(r, 200);
    xml_begin(&w, f->root);
    if (f->element != NULL)
        xml_text(&w, f->element, f->value);
    xml_send(r, &w);
}
