/* The arguments are x-amz-* headers or parameters, because every kind of signature covers those. */
#include "gateway/s3/api/admin.h"

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/api/trash.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/xml.h"
#include "needle/check.h"
#include "net/text/ascii.h"

#define KEY_NAME "x-amz-dfs-key"
#define VALUE    "x-amz-dfs-value"

/* ---- arguments ---- */

/* NULL after an error response. */
static char *read_key_name(struct s3_request *r)
{
    char *name = s3_new_text(r, s3_header(r, KEY_NAME));

    return name != NULL && (s3_is_key_name(name) || s3_failf(r, S3_INVALID_ARGUMENT, "The name of a key has " S3_KEY_NAME_RULE "."))
               ? name
               : NULL;
}

/* The index of the value among the names, which end with NULL. */
static bool read_choice(struct s3_request *r, const char *const *names, size_t *out)
{
    for (*out = 0; names[*out] != NULL; ++*out)
        if (bytes_eq(s3_header(r, VALUE), bytes_str(names[*out])))
            return true;
    return s3_failf(r, S3_INVALID_ARGUMENT, VALUE " is missing or invalid.");
}

/* ---- listing ---- */

static void put_key(struct xml_writer *w, const S3__AccessKey *key)
{
    xml_open(w, "Key");
    xml_text(w, "Name", key->name);
    xml_text(w, "Id", key->id);
    xml_bool(w, "Admin", key->admin);
    xml_bool(w, "MayCreate", key->may_create);
    xml_bool(w, "HasPolicy", key->has_policy);
    xml_bool(w, "IsDisabled", key->is_disabled);
    if (key->expires_s != 0)
        xml_time(w, "Expires", key->expires_s * 1000);
    if (key->parent_name[0] != '\0')
        xml_text(w, "Parent", key->parent_name);
    if (key->trust != NULL && key->trust->key_name[0] != '\0') {
        xml_text(w, "Trust", key->trust->key_name);
    } else if (key->trust != NULL) {
        xml_text(w, "Issuer", key->trust->issuer);
        xml_text(w, "Subject", key->trust->subject);
    }
    for (size_t i = 0; i < key->n_permits; i++) {
        xml_open(w, "Permit");
        xml_number(w, "BucketId", key->permits[i]->bucket);
        xml_text(w, "Right", s3_right_name(key->permits[i]->right));
        xml_close(w, "Permit");
    }
    xml_close(w, "Key");
}

static void on_buckets(struct s3_request *r, S3__Result *buckets)
{
    const S3__Result *keys = r->state;
    struct xml_writer w;

    s3_begin(r, 200);
    xml_begin(&w, "Keys");
    for (size_t i = 0; i < keys->n_access_keys; i++)
        put_key(&w, keys->access_keys[i]);
    xml_bool(&w, "IsTruncated", keys->is_truncated);
    for (size_t i = 0; i < buckets->n_entries; i++) {
        xml_open(&w, "Bucket");
        xml_number(&w, "Id", buckets->entries[i]->id);
        xml_text(&w, "Name", buckets->entries[i]->name);
        xml_close(&w, "Bucket");
    }
    xml_send(r, &w);
}

static void on_keys(struct s3_request *r, S3__Result *keys)
{
    S3__ListBuckets list = S3__LIST_BUCKETS__INIT;

    r->state = keys;
    list.limit = S3_BUCKETS_MAX;
    s3_call(r, NULL, S3_CALL(LIST_BUCKETS, list_buckets, &list), on_buckets);
}

static void list_keys(struct s3_request *r)
{
    s3_call(r, NULL, S3_CALL(LIST_KEYS, list_keys, &(S3__Empty)S3__EMPTY__INIT), on_keys);
}

/* ---- keys and rights ---- */

static void on_created(struct s3_request *r, S3__Result *result)
{
    const struct s3_credentials *generated = r->state;
    struct xml_writer w;

    (void)result;
    s3_begin(r, 200);
    http_reply_header(r->http, "Cache-Control", BYTES_LIT("no-store"));
    xml_begin(&w, "NewKey");
    xml_text(&w, "Id", generated->id);
    xml_text(&w, "Secret", generated->secret);
    xml_send(r, &w);
}

static void create_key(struct s3_request *r)
{
    enum { PLAIN, CREATES, ADMIN };
    struct s3_credentials *generated = s3_new_state(r, sizeof *generated);
    S3__AccessKey key = S3__ACCESS_KEY__INIT;
    S3__PutKey put = S3__PUT_KEY__INIT;
    size_t kind;

    if (generated == NULL || (key.name = read_key_name(r)) == NULL || !read_choice(r, NAMES("plain", "create", "admin"), &kind))
        return;
    s3_credentials_generate(generated);
    key.id = generated->id;
    key.secret = generated->secret;
    key.admin = kind == ADMIN;
    key.may_create = kind != PLAIN;
    put.key = &key;
    s3_call(r, NULL, S3_CALL(PUT_KEY, put_key, &put), on_created);
}

static void respond_changed(struct s3_request *r)
{
    s3_respond(r, 204);
}

/* The response waits until no gateway uses what it has cached of the key. */
static void on_key_changed(struct s3_request *r, S3__Result *result)
{
    if (result->error == S3_OK)
        s3_wait(r, S3_CATALOG_SETTLE_MS, respond_changed);
    else if (result->error == S3_INVALID_ACCESS_KEY_ID) /* that would blame the signer */
        s3_failf(r, S3_INVALID_ARGUMENT, "No key has this name.");
    else
        s3_fail_with(r, result);
}

static void remove_key(struct s3_request *r)
{
    S3__Name name = S3__NAME__INIT;

    if ((name.name = read_key_name(r)) == NULL)
        return;
    if (strcmp(name.name, r->signer->name) == 0)
        s3_failf(r, S3_INVALID_REQUEST, "A key cannot remove itself.");
    else
        s3_try_call(r, NULL, S3_CALL(REMOVE_KEY, remove_key, &name), on_key_changed);
}

static void set_right(struct s3_request *r)
{
    S3__Permit permit = S3__PERMIT__INIT;
    S3__SetPermit set = S3__SET_PERMIT__INIT;
    size_t right;

    if ((set.key_name = read_key_name(r)) == NULL || !read_choice(r, s3_right_names, &right))
        return;
    permit.bucket = r->bucket->entry->id;
    permit.right = (S3__Right)right;
    set.permit = &permit;
    s3_try_call(r, NULL, S3_CALL(SET_PERMIT, set_permit, &set), on_key_changed);
}

/* ---- buckets ---- */

static void set_quota(struct s3_request *r)
{
    S3__Bucket values = S3__BUCKET__INIT;

    if (bytes_u64(s3_header(r, VALUE), &values.quota_bytes) && values.quota_bytes <= INT64_MAX)
        s3_change_setting(r, S3__SETTING__QUOTA, &values);
    else
        s3_failf(r, S3_INVALID_ARGUMENT, "The quota must be a number of bytes, or 0 for none.");
}

static void set_public(struct s3_request *r)
{
    S3__Bucket values = S3__BUCKET__INIT;
    size_t is_public;

    if (!read_choice(r, NAMES("false", "true"), &is_public))
        return;
    values.public_get = is_public != 0;
    s3_change_setting(r, S3__SETTING__PUBLIC, &values);
}

const struct s3_operation s3_admin_operations[] = {
    {"DfsListKeys", HTTP_GET, S3_ON_SERVICE, "dfs-keys", NULL, "", S3__RIGHT__OWN, S3_FOR_ADMINS, list_keys},
    {"DfsCreateKey", HTTP_PUT, S3_ON_SERVICE, "dfs-keys", NULL, "", S3__RIGHT__OWN, S3_FOR_ADMINS, create_key},
    {"DfsRemoveKey", HTTP_DELETE, S3_ON_SERVICE, "dfs-keys", NULL, "", S3__RIGHT__OWN, S3_FOR_ADMINS, remove_key},
    {"DfsSetRight", HTTP_PUT, S3_ON_BUCKET, "dfs-right", NULL, "", S3__RIGHT__OWN, S3_FOR_ADMINS, set_right},
    {"DfsSetQuota", HTTP_PUT, S3_ON_BUCKET, "dfs-quota", NULL, "", S3__RIGHT__OWN, S3_FOR_ADMINS, set_quota},
    {"DfsSetPublic", HTTP_PUT, S3_ON_BUCKET, "dfs-public", NULL, "", S3__RIGHT__OWN, S3_FOR_ADMINS, set_public},
    {"DfsListTrash", HTTP_GET, S3_ON_BUCKET, S3_TRASH_SUBRESOURCE, NULL, "s3:ListBucket", S3__RIGHT__READ, 0, s3_use_trash},
    {"DfsRestore", HTTP_POST, S3_ON_OBJECT, S3_TRASH_SUBRESOURCE, NULL, "s3:PutObject", S3__RIGHT__WRITE, 0, s3_use_trash},
};
const size_t s3_admin_operation_count = ARRAY_LEN(s3_admin_operations);
