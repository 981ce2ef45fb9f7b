/* The arguments are x-amz-* headers or parameters, because every kind of signature covers those. */
#include "gateway/s3/api/admin.h"

#include "gateway/s3/admin/keys.h"
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/api/procedure.h"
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

/* The state of a request about one key. */
struct key_change {
    char *name;
    size_t choice; /* an enum key_kind, or an S3__Right */
    struct s3_credentials generated;
    bool is_missing;
};

enum key_kind { PLAIN, CREATES, ADMIN };

/* `choices` may be NULL.  NULL after an error response. */
static struct key_change *read_change(struct s3_request *r, const char *const *choices)
{
    struct key_change *c = s3_new_state(r, sizeof *c);

    return c != NULL && (c->name = read_key_name(r)) != NULL && (choices == NULL || read_choice(r, choices, &c->choice)) ? c : NULL;
}

static int store_key(struct s3_caller caller, const struct s3_request *r)
{
    struct key_change *c = r->state;
    S3__AccessKey key = S3__ACCESS_KEY__INIT;

    s3_credentials_generate(&c->generated);
    key.name = c->name;
    key.id = c->generated.id;
    key.secret = c->generated.secret;
    key.admin = c->choice == ADMIN;
    key.may_create = c->choice != PLAIN;
    return s3_admin_put_key(caller, &key, 0);
}

static void on_created(struct s3_request *r)
{
    const struct key_change *c = r->state;
    struct xml_writer w;

    s3_begin(r, 200);
    http_reply_header(r->http, "Cache-Control", BYTES_LIT("no-store"));
    xml_begin(&w, "NewKey");
    xml_text(&w, "Id", c->generated.id);
    xml_text(&w, "Secret", c->generated.secret);
    xml_send(r, &w);
}

static void create_key(struct s3_request *r)
{
    if (read_change(r, NAMES("plain", "create", "admin")) != NULL)
        s3_run_procedure(r, store_key, on_created);
}

/* As a response, that error would blame the signer. */
static int note_missing_key(struct key_change *c, int rc)
{
    c->is_missing = rc == S3_INVALID_ACCESS_KEY_ID;
    return c->is_missing ? 0 : rc;
}

static void respond_changed(struct s3_request *r)
{
    s3_respond(r, 204);
}

/* The response waits until no gateway uses what it has cached of the key. */
static void on_key_changed(struct s3_request *r)
{
    const struct key_change *c = r->state;

    if (c->is_missing)
        s3_failf(r, S3_INVALID_ARGUMENT, "No key has this name.");
    else
        s3_wait(r, S3_CATALOG_SETTLE_MS, respond_changed);
}

static int store_removal(struct s3_caller caller, const struct s3_request *r)
{
    struct key_change *c = r->state;

    return note_missing_key(c, s3_admin_remove_key(caller, c->name));
}

static void remove_key(struct s3_request *r)
{
    const struct key_change *c = read_change(r, NULL);

    if (c == NULL)
        return;
    if (strcmp(c->name, r->signer->name) == 0)
        s3_failf(r, S3_INVALID_REQUEST, "A key cannot remove itself.");
    else
        s3_run_procedure(r, store_removal, on_key_changed);
}

static int store_right(struct s3_caller caller, const struct s3_request *r)
{
    struct key_change *c = r->state;

    return note_missing_key(c, s3_admin_set_right(caller, c->name, r->bucket->entry->id, (S3__Right)c->choice));
}

static void set_right(struct s3_request *r)
{
    if (read_change(r, s3_right_names) != NULL)
        s3_run_procedure(r, store_right, on_key_changed);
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
