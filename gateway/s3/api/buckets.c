/* Lists, creates and deletes buckets.  gateway/s3/admin/buckets.c has the steps of the last two. */
#include "gateway/s3/admin/buckets.h"
#include "gateway/s3/api/acl.h"
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/api/procedure.h"
#include "gateway/s3/api/tags.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/usable_buckets.h"
#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/public_access.h"
#include "gateway/s3/base/usage.h"
#include "gateway/s3/base/xml.h"
#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

#define DEFAULT_REGION "us-east-1"
#define LOCATION_MAX 64u
#define FILTER_STEP_NS  200000u

static const char *region_of(const struct s3_request *r)
{
    const char *region = r->bucket->location[0] != '\0' ? r->bucket->location : r->gateway->options->region;

    return region[0] != '\0' ? region : DEFAULT_REGION;
}

/* The result is NULL unless the request has asked for the usage. */
static void send_head(struct s3_request *r, S3__Result *result)
{
    s3_begin(r, 200);
    http_reply_header(r->http, "x-amz-bucket-region", bytes_str(region_of(r)));
    if (result != NULL && result->bucket != NULL && result->usage != NULL) {
        const S3__Usage *u = result->usage;

        s3_put_number(r, "x-dfs-objects", u->objects);
        s3_put_number(r, "x-dfs-bytes", u->bytes);
        s3_put_number(r, "x-dfs-used-bytes", usage_bytes(u));
        s3_put_number(r, "x-dfs-quota-bytes", result->bucket->quota_bytes);
        s3_put_number(r, "x-dfs-public", result->bucket->public_get);
        s3_put_number(r, "x-dfs-trash-objects", usage_trash_objects(u));
        s3_put_number(r, "x-dfs-trash-bytes", usage_trash_bytes(u));
        if (result->bucket->versioning != S3__VERSIONING__OFF)
            http_reply_header(r->http, "x-dfs-versioning",
                              bytes_str(result->bucket->versioning == S3__VERSIONING__ENABLED ? "Enabled" : "Suspended"));
    }
    http_reply_bytes(r->http, BYTES_NONE);
}

/* The result has no usage if the files are removed. */
static void send_head_of_files(struct s3_request *r, S3__Result *result)
{
    s3_begin(r, 200);
    http_reply_header(r->http, "x-amz-bucket-region", bytes_str(region_of(r)));
    http_reply_header(r->http, "x-dfs-files", bytes_str(r->bucket->binding->name));
    s3_put_number(r, "x-dfs-public", r->bucket->public_get);
    if (result->error == S3_OK && result->usage != NULL) {
        const S3__Usage *u = result->usage;

        s3_put_number(r, "x-dfs-objects", u->objects);
        s3_put_number(r, "x-dfs-bytes", u->bytes);
        s3_put_number(r, "x-dfs-used-bytes", u->bytes);
        s3_put_number(r, "x-dfs-quota-bytes", result->quota_left_bytes != UINT64_MAX ? u->bytes + result->quota_left_bytes : 0);
    }
    http_reply_bytes(r->http, BYTES_NONE);
}

/* Some clients send HeadBucket before every operation, so only a request that asks for the usage costs a call. */
void s3_head_bucket(struct s3_request *r)
{
    if (r->signer == NULL || !bytes_ieq(s3_header(r, "x-dfs-usage"), BYTES_LIT("true")))
        send_head(r, NULL);
    else if (r->bucket->binding != NULL)
        s3_try_call(r, r->bucket, S3_CALL(GET_USAGE, get_usage, &(S3__Empty)S3__EMPTY__INIT), send_head_of_files);
    else
        s3_call(r, r->bucket, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), send_head);
}

void s3_get_location(struct s3_request *r)
{
    struct xml_writer w;

    s3_begin(r, 200);
    xml_begin(&w, "LocationConstraint");
    if (strcmp(region_of(r), DEFAULT_REGION) != 0)
        xml_content(&w, bytes_str(region_of(r)));
    xml_send(r, &w);
}

/* ---- listing ---- */

static void on_buckets(struct s3_request *r, S3__Result *result)
{
    struct xml_writer w;

    s3_begin(r, 200);
    if (s3_signer_is_operator(r)) /* for the web UI */
        s3_put_number(r, "x-dfs-admin", 1);
    xml_begin(&w, "ListAllMyBucketsResult");
    xml_owner(&w, "Owner", r->signer->name);
    xml_open(&w, "Buckets");
    for (size_t i = 0; i < result->n_entries; i++) {
        xml_open(&w, "Bucket");
        xml_text(&w, "Name", result->entries[i]->name);
        xml_time(&w, "CreationDate", result->entries[i]->created_s * 1000);
        xml_close(&w, "Bucket");
    }
    xml_close(&w, "Buckets");
    if (result->is_truncated && result->n_entries != 0)
        xml_text(&w, "ContinuationToken", result->entries[result->n_entries - 1]->name);
    if (s3_param(r, "prefix") != NULL)
        xml_text(&w, "Prefix", s3_param(r, "prefix"));
    xml_send(r, &w);
}

/* The holder cannot judge a policy, so it returns all entries, and those that the signer can use move to the front. */
struct bucket_filter {
    S3__Result *result;
    size_t judged, kept, limit, denied_bytes;
};

static void filter_buckets(struct s3_request *r)
{
    struct bucket_filter *f = r->state;
    S3__Result *result = f->result;
    uint64_t until_ns = clock_mono_ns() + FILTER_STEP_NS;

    while (f->judged < result->n_entries && f->kept <= f->limit) {
        S3__BucketEntry *entry = result->entries[f->judged++];

        if (s3_can_use_bucket(r, entry, &f->denied_bytes))
            result->entries[f->kept++] = entry;
        if (clock_mono_ns() >= until_ns) {
            s3_wait(r, 0, filter_buckets);
            return;
        }
    }
    result->is_truncated = f->kept > f->limit;
    result->n_entries = min_u64(f->kept, f->limit);
    on_buckets(r, result);
}

static void on_all_buckets(struct s3_request *r, S3__Result *result)
{
    ((struct bucket_filter *)r->state)->result = result;
    filter_buckets(r);
}

void s3_list_buckets(struct s3_request *r)
{
    S3__ListBuckets list = S3__LIST_BUCKETS__INIT;
    uint64_t limit;

    if (http_params_u64(&r->params, "max-buckets", S3_BUCKETS_MAX, &limit) != 0 || limit == 0 || limit > S3_BUCKETS_MAX) {
        s3_failf(r, S3_INVALID_ARGUMENT, "max-buckets must be between 1 and %u.", S3_BUCKETS_MAX);
        return;
    }
    if (bytes_str(s3_param(r, "bucket-region")).n != 0) {
        s3_failf(r, S3_NOT_IMPLEMENTED, "This server cannot list buckets by region.");
        return;
    }
    list.prefix = (char *)s3_param(r, "prefix");
    list.after = (char *)s3_param(r, "continuation-token");
    bool sees_all = s3_sees_all_buckets(r);

    if (sees_all || (r->signer->policy[0] == '\0' && r->account == NULL)) {
        list.key_id = sees_all ? NULL : r->signer->id;
        list.limit = (uint32_t)limit;
        s3_call(r, NULL, S3_CALL(LIST_BUCKETS, list_buckets, &list), on_buckets);
    } else if (s3_new_state(r, sizeof(struct bucket_filter)) != NULL) {
        ((struct bucket_filter *)r->state)->limit = limit;
        s3_call(r, NULL, S3_CALL(LIST_BUCKETS, list_buckets, &list), on_all_buckets);
    }
}

/* ---- creating ---- */

struct new_bucket {
    const struct s3_request *request;
    struct bucket_creation creation;
    S3__Bucket wanted; /* the settings that the request asks for */
    S3__Bucket plain;  /* the default ones */
};

static void respond_created(struct s3_request *r)
{
    s3_begin(r, 200);
    http_reply_headerf(r->http, "Location", "/%s", r->bucket_name);
    http_reply_bytes(r->http, BYTES_NONE);
}

/* Both lists are sorted. */
static bool has_tags(const S3__Bucket *bucket, const S3__Bucket *wanted)
{
    size_t found = 0;

    for (size_t i = 0; i < bucket->n_tags && found < wanted->n_tags; i++)
        found += strcmp(bucket->tags[i]->name, wanted->tags[found]->name) == 0 &&
                 strcmp(bucket->tags[i]->value, wanted->tags[found]->value) == 0;
    return found == wanted->n_tags;
}

/* The bucket may be older than the request, and then keeps its settings.  The client must not rely on one that is missing. */
static bool check_created(struct s3_request *r, const S3__Bucket *bucket)
{
    const struct new_bucket *c = r->state;

    if (c->wanted.lock_enabled && !bucket->lock_enabled)
        return s3_failf(r, S3_INVALID_BUCKET_STATE, "The bucket exists, and has no object lock.");
    if (s3_acls_are_disabled(&c->wanted) && !s3_acls_are_disabled(bucket))
        return s3_failf(r, S3_INVALID_BUCKET_STATE, "The bucket exists, and its ACLs are not disabled.");
    return has_tags(bucket, &c->wanted) || s3_failf(r, S3_INVALID_BUCKET_STATE, "The bucket exists, and lacks these tags.");
}

static bool is_own_entry(const struct s3_request *r, const S3__BucketEntry *entry)
{
    return r->signer->admin || entry->creator == r->signer->number;
}

/* The request completes another key's creation, but without its own settings. */
static int choose_settings(struct bucket_creation *creation, S3__BucketEntry *entry)
{
    struct new_bucket *c = CONTAINER_OF(creation, struct new_bucket, creation);

    creation->settings = is_own_entry(c->request, entry) ? &c->wanted : &c->plain;
    return 0;
}

static int create_bucket(struct s3_caller caller, const struct s3_request *r)
{
    struct new_bucket *c = r->state;

    c->request = r;
    s3__bucket__init(&c->plain);
    c->creation = (struct bucket_creation){
        .name = r->bucket_name, .owner_id = r->signer->id, .gives_no_right = s3_follows_minio(r), .on_entry = choose_settings};
    return s3_admin_create_bucket(caller, &c->creation);
}

static void on_created(struct s3_request *r)
{
    const struct new_bucket *c = r->state;

    if (c->creation.settings != &c->wanted)
        s3_fail(r, S3_BUCKET_ALREADY_EXISTS);
    else if (check_created(r, c->creation.result->bucket))
        s3_catalog_changed(r, respond_created);
}

static bool read_configuration(struct s3_request *r, S3__Bucket *wanted)
{
    if (r->document.n == 0)
        return true;
    const struct xml_node *root = xml_document(r, "CreateBucketConfiguration");
    if (root == NULL)
        return false;
    for (const struct xml_node *node = root->child; node != NULL; node = node->next) {
        if (strcmp(node->name, "Tags") == 0) {
            if (wanted->n_tags != 0)
                return s3_fail(r, S3_MALFORMED_XML);
            if (!s3_tags_of_element(r, node, S3_BUCKET_TAGS_MAX, &wanted->tags, &wanted->n_tags))
                return false;
            continue;
        }
        if (strcmp(node->name, "LocationConstraint") != 0 && (node->child != NULL || node->text[0] != '\0'))
            return s3_failf(r, S3_NOT_IMPLEMENTED, "This server does not implement <%.100s> in CreateBucket.", node->name);
        if (strlen(node->text) > LOCATION_MAX || !http_is_value(bytes_str(node->text)))
            return s3_failf(r, S3_INVALID_ARGUMENT, "The LocationConstraint is invalid.");
        if (node->text[0] != '\0')
            wanted->location = node->text;
    }
    return true;
}

static bool read_creation(struct s3_request *r, S3__Bucket *wanted)
{
    struct bytes lock = s3_header(r, "x-amz-bucket-object-lock-enabled"), ownership = s3_header(r, "x-amz-object-ownership");

    wanted->lock_enabled = bytes_ieq(lock, BYTES_LIT("true"));
    wanted->versioning = wanted->lock_enabled ? S3__VERSIONING__ENABLED : S3__VERSIONING__OFF;
    if (!s3_is_bucket_name(r->bucket_name))
        return s3_failf(r, S3_INVALID_BUCKET_NAME, "A bucket's name has " S3_BUCKET_NAME_RULE ".");
    if (lock.p != NULL && !wanted->lock_enabled && !bytes_ieq(lock, BYTES_LIT("false")))
        return s3_failf(r, S3_INVALID_ARGUMENT, "x-amz-bucket-object-lock-enabled must be true or false.");
    if (ownership.n != 0 && !s3_ownership_named(ownership, &wanted->ownership))
        return s3_failf(r, S3_INVALID_ARGUMENT, "The value of x-amz-object-ownership is unknown.");
    if (bytes_eq(s3_header(r, "x-amz-bucket-namespace"), BYTES_LIT("account-regional")))
        return s3_failf(r, S3_NOT_IMPLEMENTED, "This server has only the global namespace of buckets.");
    if (!s3_acl_of_new_bucket(r, r->signer->name, &wanted->acl))
        return false;
    /* The holder checks this too, but only after the entry has taken the name. */
    if (s3_acls_are_disabled(wanted) && wanted->acl != S3__ACL__PRIVATE)
        return s3_fail(r, S3_INVALID_ACL_WITH_OWNERSHIP);
    return read_configuration(r, wanted);
}

void s3_create_bucket(struct s3_request *r)
{
    struct new_bucket *c = s3_new_state(r, sizeof *c);

    if (c == NULL)
        return;
    s3__bucket__init(&c->wanted);
    if (!read_creation(r, &c->wanted) || !s3_authorize_new_bucket(r, &c->wanted))
        return;
    if (r->bucket == NULL)
        s3_run_procedure(r, create_bucket, on_created);
    else if (check_created(r, r->bucket))
        respond_created(r);
}

/* ---- deleting ---- */

static void respond_deleted(struct s3_request *r)
{
    s3_respond(r, 204);
}

static void on_deleted(struct s3_request *r)
{
    s3_catalog_changed(r, respond_deleted);
}

static int remove_bucket(struct s3_caller c, const struct s3_request *r)
{
    return s3_admin_remove_bucket(c, r->bucket);
}

static int remove_lone_entry(struct s3_caller c, const struct s3_request *r)
{
    return s3_admin_remove_lone_entry(c, r->bucket->entry);
}

static void on_lone_entry(struct s3_request *r, S3__Result *result)
{
    S3__Bucket *plain = result->n_entries == 1 ? arena_message(&r->arena, &s3__bucket__descriptor) : NULL;

    if (plain == NULL) {
        s3_fail(r, S3_INTERNAL_ERROR);
        return;
    }
    plain->entry = result->entries[0];
    r->bucket = plain;
    if (s3_authorize(r, NULL, NULL))
        s3_run_procedure(r, remove_lone_entry, on_deleted);
}

void s3_delete_bucket(struct s3_request *r)
{
    S3__Name name = S3__NAME__INIT;

    name.name = r->bucket_name;
    if (r->bucket != NULL) {
        if (s3_authorize(r, NULL, NULL))
            s3_run_procedure(r, remove_bucket, on_deleted);
    } else if (s3_is_bucket_name(r->bucket_name)) {
        s3_call(r, NULL, S3_CALL(GET_ENTRY, get_entry, &name), on_lone_entry);
    } else {
        s3_fail(r, S3_NO_SUCH_BUCKET);
    }
}
