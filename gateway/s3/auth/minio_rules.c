/* Follows MinIO's release 2025-01-20.  tests/s3/test_minio_rights.py compares the decisions with those of that server. */
#include "gateway/s3/auth/minio_rules.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/s3/base/names.h"
#include "gateway/s3/base/xml.h"
#include "net/text/ascii.h"

#define TAG_KEYS       (KEY(EXISTING_TAG) | NEW_TAG_KEYS)
#define RETENTION_KEYS (KEY(LOCK_MODE) | KEY(LOCK_DATE) | KEY(LOCK_DAYS))
/* MinIO takes the removal of a retention for one that ends in the year 1, and counts the days to it up to this limit. */
#define REMOVAL_DAYS   "106752"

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
    if (is_named(r->operation->name, "DeleteBucketCors"))
        return "s3:DeleteBucketCors";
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

/* ---- the request as it was sent ---- */

/* MinIO authorizes an upload before it verifies the signature, whose age it therefore does not know. */
static uint64_t same_global_keys(const struct s3_request *r)
{
    return (r->operation->flags & S3_TAKES_CONTENT) != 0 ? GLOBAL_KEYS & ~KEY(SIGNATURE_AGE) : GLOBAL_KEYS;
}

/* The keys for which MinIO looks at the object or at the request's document, and which *q therefore has already. */
static uint64_t looked_up_keys(const struct s3_request *r)
{
    const char *action = r->operation->action;

    if (is_one_of(bytes_str(action), NAMES("s3:GetObject", "s3:GetObjectTagging", "s3:PutObjectTagging", "s3:DeleteObjectTagging")))
        return TAG_KEYS;
    if (is_named(action, "s3:PutObjectRetention"))
        return RETENTION_KEYS;
    return r->operation->header != NULL ? KEY(COPY_SOURCE) : 0;
}

static struct bytes sent_value(const struct s3_request *r, const char *name)
{
    struct bytes header = http_header_get(&r->http->head, name);

    return header.p != NULL ? header : http_params_get(&r->params, name);
}

/* Both halves of a copy have the version of its source, and the entries of a DeleteObjects have none. */
static struct bytes sent_version(const struct s3_request *r)
{
    struct bytes version = http_params_get(&r->params, "versionId"), source = sent_value(r, "x-amz-copy-source"), name;

    if (version.n == 0 && bytes_split(&source, '?', &name) && bytes_split(&source, '=', &name))
        version = bytes_eq(name, BYTES_LIT("versionId")) ? source : BYTES_NONE;
    return version.n != 0 ? version : BYTES_NONE;
}

static struct bytes sent_lock_date(struct sent_request *sent, const struct s3_request *r)
{
    uint64_t unix_ms;

    if (iso_time_parse(sent_value(r, "x-amz-object-lock-retain-until-date"), &unix_ms) != 0)
        return BYTES_NONE;
    snprintf(sent->lock_date, sizeof sent->lock_date, "%" PRIu64, unix_ms / 1000);
    return bytes_str(sent->lock_date);
}

static struct bytes value_as_sent(struct sent_request *sent, const struct s3_request *r, enum condition_key key)
{
    switch (key) {
    case CONDITION_SIGNATURE_AGE:
        return BYTES_NONE;
    case CONDITION_VERSION_ID:
        return sent_version(r);
    case CONDITION_LOCK_MODE:
        return sent_value(r, "x-amz-object-lock-mode");
    case CONDITION_LOCK_DATE:
        return sent_lock_date(sent, r);
    case CONDITION_LEGAL_HOLD:
        return sent_value(r, "x-amz-object-lock-legal-hold");
    default:
        return sent_value(r, condition_keys[key].name + strlen("s3:"));
    }
}

static bool take_sent_tags(struct sent_request *sent, const struct s3_request *r, struct policy_request *q)
{
    struct bytes header = http_header_get(&r->http->head, "x-amz-tagging");

    if (header.n != 0 && (http_params_parse(&sent->fields, header) != 0 || sent->fields.count > S3_OBJECT_TAGS_MAX))
        return false;
    for (uint32_t i = 0; i < sent->fields.count; i++) {
        sent->tags[i] = (S3__Pair){.name = (char *)sent->fields.v[i].name.p, .value = (char *)sent->fields.v[i].value.p};
        sent->tag_pointers[i] = &sent->tags[i];
    }
    q->existing_tags = q->request_tags = (struct policy_tags){sent->tag_pointers, sent->fields.count};
    return true;
}

bool minio_may_differ(const struct s3_request *r, uint64_t keys)
{
    const char *subresource = r->operation->subresource;

    return (keys & ~same_global_keys(r)) != 0 && r->operation->target != S3_ON_SERVICE &&
           (subresource == NULL || !is_named(subresource, S3_TRASH_SUBRESOURCE));
}

bool minio_describe_as_sent(struct sent_request *sent, const struct s3_request *r, const struct s3_access *a, uint64_t keys,
                            struct policy_request *q)
{
    uint64_t kept = same_global_keys(r) | looked_up_keys(r);

    http_params_init(&sent->fields);
    if (is_one_of(bytes_str(a->action), NAMES("s3:ListBucket", "s3:ListBucketVersions")))
        kept |= KEY(PREFIX) | KEY(DELIMITER) | KEY(MAX_KEYS);
    for (enum condition_key key = 0; key < CONDITION_KEYS; key++)
        if ((keys & ~kept & ~TAG_KEYS & KEY_BIT(key)) != 0)
            q->values[key] = value_as_sent(sent, r, key);
    if ((kept & RETENTION_KEYS) != 0 && a->written != NULL && a->written->lock_mode == S3__LOCK_MODE__UNLOCKED) {
        q->values[CONDITION_LOCK_MODE] = BYTES_LIT("");
        q->values[CONDITION_LOCK_DATE] = BYTES_LIT("0");
        q->values[CONDITION_LOCK_DAYS] = BYTES_LIT(REMOVAL_DAYS);
    }
    q->unknown_keys &= kept;
    q->default_keys &= kept;
    if (q->is_minio)
        q->extra_keys |= ~kept;
    return (keys & ~kept & TAG_KEYS) == 0 || take_sent_tags(sent, r, q);
}

void sent_request_release(struct sent_request *sent)
{
    http_params_release(&sent->fields);
}
