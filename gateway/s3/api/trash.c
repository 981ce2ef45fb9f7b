/* A row of the trash never changes, so a restore can fetch it with one call, be authorized by it, and restore it with a second. */
#include "gateway/s3/api/trash.h"

#include <sodium.h>

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/base/percent_encoding.h"
#include "gateway/s3/base/xml.h"

/* The id of a row is its time, followed by its number. */
#define TRASH_ID_BYTES (2 * (size_t)S3_ID_TEXT_BYTES)

/* What its owner has deleted is no longer public, even if the bucket is.  `object` is NULL for a list. */
static bool may_read(const struct s3_request *r, const char *action, const S3__Object *object)
{
    struct s3_access access = {.action = action, .right = S3__RIGHT__READ, .bucket = r->bucket, .key = r->key};
    char id[S3_ID_TEXT_BYTES + 1];

    access.object = object;
    access.ignores_public = true;
    if (object != NULL && r->bucket->versioning != S3__VERSIONING__OFF)
        access.version = s3_version_format(object, id);
    return s3_allows(r, &access);
}

/* ---- listing ---- */

static void write_item(struct xml_writer *w, const S3__TrashItem *item)
{
    const char *element = item->is_prefix ? "CommonPrefixes" : "Deleted", *name = item->is_prefix ? "Prefix" : "Key";
    char id[TRASH_ID_BYTES + 1];

    xml_open(w, element);
    xml_open(w, name);
    s3_append_encoded(&w->text, item->key, "/");
    xml_close(w, name);
    if (!item->is_prefix) {
        s3_id_format(item->time_ms, id);
        s3_id_format(item->number, id + S3_ID_TEXT_BYTES);
        xml_text(w, "Id", id);
        xml_number(w, "Size", item->size);
        xml_time(w, "Time", item->time_ms);
        xml_bool(w, "WasReplaced", item->was_replaced);
    }
    xml_close(w, element);
}

static void on_listed(struct s3_request *r, S3__Result *result)
{
    const ProtobufCBinaryData *next = result->position != NULL ? &result->position->row : NULL;
    char *token = next != NULL ? s3_alloc(r, 2 * next->len + 1) : NULL;
    struct xml_writer w;

    if (next != NULL && token == NULL)
        return;
    s3_begin(r, 200);
    xml_begin(&w, "Trash");
    for (size_t i = 0; i < result->n_trash_items; i++)
        write_item(&w, result->trash_items[i]);
    if (next != NULL)
        xml_text(&w, "NextContinuationToken", sodium_bin2hex(token, 2 * next->len + 1, next->data, next->len));
    xml_send(r, &w);
}

/* The holder checks that the row lies in this bucket, and has the prefix. */
static bool read_token(struct s3_request *r, ProtobufCBinaryData *row)
{
    struct bytes token = bytes_str(s3_param(r, "continuation-token"));

    if (token.n == 0)
        return true;
    if ((row->data = s3_alloc(r, token.n)) == NULL)
        return false;
    return sodium_hex2bin(row->data, token.n, token.p, token.n, NULL, &row->len, NULL) == 0 ||
           s3_failf(r, S3_INVALID_ARGUMENT, "The continuation token is invalid.");
}

void s3_list_trash(struct s3_request *r)
{
    S3__ListTrash list = S3__LIST_TRASH__INIT;
    S3__Position position = S3__POSITION__INIT;
    bool has_versions = r->bucket->versioning != S3__VERSIONING__OFF;

    if (!may_read(r, "s3:ListBucket", NULL) || (has_versions && !may_read(r, "s3:ListBucketVersions", NULL))) {
        s3_fail(r, S3_ACCESS_DENIED);
        return;
    }
    list.prefix = s3_param_or_empty(r, "prefix");
    list.delimiter = s3_param_or_empty(r, "delimiter");
    list.position = &position;
    if (s3_page_argument(r, "max-keys", bytes_str(s3_param(r, "max-keys")), &list.limit) && read_token(r, &position.row))
        s3_call(r, r->bucket, S3_CALL(LIST_TRASH, list_trash, &list), on_listed);
}

/* ---- restoring ---- */

struct restore {
    S3__RestoreTrash call;
    S3__TrashItem item;
};

static void on_restored(struct s3_request *r, S3__Result *result)
{
    enum s3_error error = result->n_changes != 0 ? result->changes[0]->error : S3_OK; /* without a change, it was there already */

    if (error == S3_OK)
        s3_respond(r, 204);
    else if (error == S3_INVALID_REQUEST)
        s3_failf(r, error, "The bucket's encryption settings do not allow this version to replace another.");
    else if (error == S3_ACCESS_DENIED)
        s3_failf(r, error, "The bucket's settings forbid this version, or the one that it would replace is locked.");
    else
        s3_fail(r, error);
}

/* While versioning is enabled no write removes a version, so the right to write is not enough to replace the null version. */
static bool may_replace(const struct s3_request *r, const S3__Result *found)
{
    const struct s3_access access = {
        .action = "s3:DeleteObject", .right = S3__RIGHT__WRITE, .bucket = r->bucket, .key = r->key, .version = "null"};

    return !found->existed || found->versioning != S3__VERSIONING__ENABLED || s3_allows(r, &access);
}

static void on_found(struct s3_request *r, S3__Result *result)
{
    struct restore *restore = r->state;

    if (result->error == S3_NO_SUCH_VERSION) {
        s3_failf(r, S3_NO_SUCH_VERSION, "The trash does not have this version.");
    } else if (result->error != S3_OK) {
        s3_fail_with(r, result);
    } else if (result->object == NULL) {
        s3_fail(r, S3_INTERNAL_ERROR);
    } else if (!may_read(r, "s3:GetObject", result->object) || !may_replace(r, result)) {
        s3_fail(r, S3_ACCESS_DENIED);
    } else if (s3_authorize_new_object(r, result->object)) {
        restore->call.is_dry = false;
        s3_call(r, r->bucket, S3_CALL(RESTORE_TRASH, restore_trash, &restore->call), on_restored);
    }
}

static bool read_id(struct s3_request *r, S3__TrashItem *item)
{
    struct bytes id = s3_header(r, "x-amz-dfs-value");
    char time[S3_ID_TEXT_BYTES + 1] = "", number[S3_ID_TEXT_BYTES + 1] = "";

    if (id.n == TRASH_ID_BYTES) {
        memcpy(time, id.p, S3_ID_TEXT_BYTES);
        memcpy(number, id.p + S3_ID_TEXT_BYTES, S3_ID_TEXT_BYTES);
    }
    return (s3_id_parse(time, &item->time_ms) && s3_id_parse(number, &item->number)) ||
           s3_failf(r, S3_INVALID_ARGUMENT, "x-amz-dfs-value must be the Id of an entry of the trash.");
}

void s3_restore_trash(struct s3_request *r)
{
    struct restore *restore = s3_new_state(r, sizeof *restore);

    if (restore == NULL)
        return;
    s3__restore_trash__init(&restore->call);
    s3__trash_item__init(&restore->item);
    restore->call.item = &restore->item;
    restore->call.is_dry = true;
    restore->item.key = r->key;
    if (read_id(r, &restore->item))
        s3_try_call(r, r->bucket, S3_CALL(RESTORE_TRASH, restore_trash, &restore->call), on_found);
}
