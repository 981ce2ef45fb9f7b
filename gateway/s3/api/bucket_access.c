/* The settings that restrict a bucket's ACLs and policy: ownership controls and the public access block.  base/public_access.h says
 * what they mean. */
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/auth/cache.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/xml.h"
#include "needle/check.h"
#include "net/text/ascii.h"

/* ---- ownership controls ---- */

static const char *const ownership_names[] = {
    [S3__OWNERSHIP__OBJECT_WRITER] = "ObjectWriter",
    [S3__OWNERSHIP__OWNER_PREFERRED] = "BucketOwnerPreferred",
    [S3__OWNERSHIP__OWNER_ENFORCED] = "BucketOwnerEnforced",
};

bool s3_ownership_named(struct bytes name, S3__Ownership *out)
{
    for (size_t i = S3__OWNERSHIP__OBJECT_WRITER; i < ARRAY_LEN(ownership_names); i++) {
        if (bytes_eq(name, bytes_str(ownership_names[i]))) {
            *out = (S3__Ownership)i;
            return true;
        }
    }
    return false;
}

void s3_get_ownership(struct s3_request *r)
{
    size_t ownership = (size_t)r->bucket->ownership;
    struct xml_writer w;

    if (ownership == S3__OWNERSHIP__OWNERSHIP_UNSET || ownership >= ARRAY_LEN(ownership_names)) {
        s3_fail(r, S3_OWNERSHIP_CONTROLS_NOT_FOUND);
        return;
    }
    s3_begin(r, 200);
    xml_begin(&w, "OwnershipControls");
    xml_open(&w, "Rule");
    xml_text(&w, "ObjectOwnership", ownership_names[ownership]);
    xml_close(&w, "Rule");
    xml_send(r, &w);
}

void s3_put_ownership(struct s3_request *r)
{
    const struct xml_node *root = xml_document(r, "OwnershipControls"), *rule = xml_child(root, "Rule");
    S3__Bucket values = S3__BUCKET__INIT;

    if (root == NULL || !xml_has_only(r, root, NAMES("Rule")) || !xml_has_only(r, rule, NAMES("ObjectOwnership")))
        return;
    if (s3_ownership_named(bytes_str(xml_child_text(rule, "ObjectOwnership")), &values.ownership))
        s3_change_setting(r, S3__SETTING__OWNERSHIP, &values);
    else
        s3_failf(r, S3_MALFORMED_XML, "ObjectOwnership is ObjectWriter, BucketOwnerPreferred or BucketOwnerEnforced.");
}

void s3_delete_ownership(struct s3_request *r)
{
    s3_change_setting(r, S3__SETTING__OWNERSHIP, NULL);
}

/* ---- the public access block ---- */

void s3_get_public_block(struct s3_request *r)
{
    const S3__PublicAccessBlock *block = r->bucket->public_block;
    struct xml_writer w;

    if (block == NULL) {
        s3_fail(r, S3_NO_SUCH_PUBLIC_ACCESS_BLOCK_CONFIGURATION);
        return;
    }
    s3_begin(r, 200);
    xml_begin(&w, "PublicAccessBlockConfiguration");
    xml_bool(&w, "BlockPublicAcls", block->blocks_acls);
    xml_bool(&w, "IgnorePublicAcls", block->ignores_acls);
    xml_bool(&w, "BlockPublicPolicy", block->blocks_policy);
    xml_bool(&w, "RestrictPublicBuckets", block->restricts_policy);
    xml_send(r, &w);
}

static bool read_switch(struct s3_request *r, const struct xml_node *root, const char *name, protobuf_c_boolean *out)
{
    const char *text = xml_child_text(root, name);

    *out = bytes_ieq(bytes_str(text), BYTES_LIT("true"));
    return text == NULL || *out || bytes_ieq(bytes_str(text), BYTES_LIT("false")) ||
           s3_failf(r, S3_MALFORMED_XML, "%s must be true or false.", name);
}

/* A misspelled switch or value is an error, because it would leave the bucket open. */
void s3_put_public_block(struct s3_request *r)
{
    const struct xml_node *root = xml_document(r, "PublicAccessBlockConfiguration");
    S3__PublicAccessBlock block = S3__PUBLIC_ACCESS_BLOCK__INIT;
    S3__Bucket values = S3__BUCKET__INIT;

    values.public_block = &block;
    if (root != NULL &&
        xml_has_only(r, root, NAMES("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")) &&
        read_switch(r, root, "BlockPublicAcls", &block.blocks_acls) &&
        read_switch(r, root, "IgnorePublicAcls", &block.ignores_acls) &&
        read_switch(r, root, "BlockPublicPolicy", &block.blocks_policy) &&
        read_switch(r, root, "RestrictPublicBuckets", &block.restricts_policy))
        s3_change_setting(r, S3__SETTING__PUBLIC_BLOCK, &values);
}

void s3_delete_public_block(struct s3_request *r)
{
    s3_change_setting(r, S3__SETTING__PUBLIC_BLOCK, NULL);
}

/* It reports what is stored, whether or not the block lets that take effect. */
void s3_get_policy_status(struct s3_request *r)
{
    const S3__Bucket *b = r->bucket;
    const struct policy *policy = b->policy[0] != '\0' ? s3_auth_policy(r->gateway->auth, b) : NULL;
    struct xml_writer w;

    if (b->policy[0] != '\0' && policy == NULL) {
        s3_failf(r, S3_INTERNAL_ERROR, "The gateway cannot parse the bucket's policy.");
        return;
    }
    s3_begin(r, 200);
    xml_begin(&w, "PolicyStatus");
    xml_bool(&w, "IsPublic", b->public_get || b->acl != S3__ACL__PRIVATE || (policy != NULL && policy_is_public(policy)));
    xml_send(r, &w);
}
