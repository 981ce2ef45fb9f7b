/* Follows MinIO's release 2025-01-20.  tests/s3/test_minio_rights.py compares the decisions with those of that server. */
#include "gateway/s3/auth/minio_rules.h"

#include "gateway/s3/base/names.h"

#define TAG_KEYS (KEY(EXISTING_TAG) | NEW_TAG_KEYS)

static bool is_named(const char *action, const char *name)
{
    return strcmp(action, name) == 0;
}

/* Whoever may upload or copy an object may do so with its tags. */
static const char *main_action(const struct s3_request *r, const struct s3_access *a)
{
    bool uploads = is_named(r->operation->action, "s3:PutObject");

    if (uploads && is_named(a->action, "s3:PutObjectTagging"))
        return "s3:PutObject";
    if (uploads && is_named(a->action, "s3:GetObjectTagging"))
        return "s3:GetObject";
    if (a->counts_as_list)
        return "s3:ListBucket";
    if (is_one_of(bytes_str(a->action), NAMES("s3:PutBucketAcl", "s3:PutObjectAcl")))
        return "s3:PutBucketPolicy";
    if (is_one_of(bytes_str(a->action), NAMES("s3:GetBucketAcl", "s3:GetObjectAcl", "s3:GetBucketWebsite", "s3:GetBucketLogging",
                                              "s3:GetAccelerateConfiguration", "s3:GetBucketRequestPayment")))
        return "s3:GetBucketPolicy";
    return a->action;
}

static void add(struct action_list *list, const char *action, bool must_be_allowed)
{
    list->must_be_allowed[list->count] = must_be_allowed;
    list->v[list->count++] = action;
}

static struct action_list actions_for(const char *action, bool names_version)
{
    struct action_list list = {0};

    if (is_named(action, "s3:GetObjectAttributes")) {
        add(&list, names_version ? "s3:GetObjectVersion" : "s3:GetObject", true);
        add(&list, names_version ? "s3:GetObjectVersionAttributes" : action, true);
        return list;
    }
    add(&list, action, true);
    if (names_version && is_named(action, "s3:DeleteObject"))
        add(&list, "s3:DeleteObjectVersion", false);
    /* MinIO lacks these settings, so no policy denies them.  They decide what is public, as a bucket's policy does. */
    if (is_one_of(bytes_str(action), NAMES("s3:PutBucketPublicAccessBlock", "s3:PutBucketOwnershipControls")))
        add(&list, "s3:PutBucketPolicy", true);
    return list;
}

/* MinIO knows one set of tags for a request: those that it writes, or else those of the object. */
static void merge_tags(const char *action, struct policy_request *q)
{
    static const struct policy_tags none;

    if (is_one_of(bytes_str(action), NAMES("s3:PutObject", "s3:PutObjectTagging")))
        q->existing_tags = q->request_tags;
    else if (is_one_of(bytes_str(action), NAMES("s3:GetObject", "s3:GetObjectTagging", "s3:DeleteObjectTagging")))
        q->request_tags = q->existing_tags;
    else
        q->existing_tags = q->request_tags = none;
    if (action_named(action) != NULL && (action_named(action)->keys & TAG_KEYS) != 0)
        q->extra_keys |= TAG_KEYS;
}

struct action_list minio_translate_access(const struct s3_request *r, const struct s3_access *a, struct policy_request *q)
{
    const char *action = main_action(r, a);

    q->is_minio = true;
    if (is_one_of(bytes_str(action), NAMES("s3:GetBucketPolicy", "s3:PutBucketPolicy")))
        q->key = "";
    q->extra_keys |= KEY(VERSION_ID) | KEY(SSE_CUSTOMER);
    if (r->session != NULL)
        q->values[CONDITION_PRINCIPAL_TYPE] = BYTES_LIT("AssumedRole");
    if (a->prefix == NULL && s3_param(r, "prefix") == NULL)
        q->values[CONDITION_PREFIX] = BYTES_NONE;
    if (a->delimiter == NULL && s3_param(r, "delimiter") == NULL)
        q->values[CONDITION_DELIMITER] = BYTES_NONE;
    merge_tags(action, q);
    return actions_for(action, a->version != NULL);
}
