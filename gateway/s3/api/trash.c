/* A list fetches plain rows, drops those from before the sender's right, and forms the common prefixes from the rest.
 *
 * A row of the trash never changes, so a restore can fetch it with one call, be authorized by it, and restore it with a second. */
#include "gateway/s3/api/trash.h"

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/api/trash_token.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/trash_limit.h"
#include "gateway/s3/base/object_key.h"
#include "gateway/s3/base/percent_encoding.h"
#include "gateway/s3/base/xml.h"
#include "gateway/s3/store/rows.h"
#include "net/text/ascii.h"

/* The id of a row is its time, followed by its number. */
#define TRASH_ID_BYTES   (2 * (size_t)S3_ID_TEXT_BYTES)
/* A page ends, however short it is, after so many calls or when their results have taken so much memory. */
#define PAGE_CALLS       32u
#define PAGE_ARENA_BYTES (1u << 20)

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

/* Reads the parameter removals-since, which is 0 if the request has none.  Returns false after a response. */
static bool read_since(struct s3_request *r, uint64_t *since_s)
{
    const char *text = s3_param(r, "removals-since");

    *since_s = 0;
    return text == NULL || (bytes_u64(bytes_str(text), since_s) && *since_s != 0) ||
           s3_failf(r, S3_INVALID_ARGUMENT, "removals-since must be a Unix time.");
}

/* A delete marker of the bucket is not in the trash, so the limit does not apply to it. */
static bool is_admitted(const struct trash_limit *limit, const struct s3_request *r, const S3__TrashItem *item)
{
    return item->time_ms == 0 || trash_limit_admits(limit, r, item);
}

/* ---- listing ---- */

struct listing {
    struct trash_limit limit;
    struct bytes prefix, delimiter, start;
    uint32_t count, max_count, calls;
    uint64_t retention_ms; /* 0: the holder has not said */
    uint64_t since_s;      /* of a list of removals; otherwise 0 */
    const S3__TrashItem *items[S3_PAGE_MAX];
};

void s3_write_remover(const struct s3_request *r, struct xml_writer *w, const S3__Remover *remover)
{
    char own[S3_SENDER_BYTES];

    if (remover->is_expiry)
        xml_bool(w, "WasExpired", true);
    if (remover->sender[0] != '\0' && (s3_signer_is_operator(r) || strcmp(remover->sender, s3_sender_name(r, own)) == 0))
        xml_text(w, "RemovedBy", remover->sender);
}

static void write_item(const struct s3_request *r, struct xml_writer *w, const S3__TrashItem *item)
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
        if (item->remover != NULL)
            s3_write_remover(r, w, item->remover);
        for (size_t i = 0; i < item->n_removals_ms; i++)
            xml_number(w, "RemovalMs", item->removals_ms[i]);
        for (size_t i = 0; i < item->n_removal_numbers; i++)
            xml_number(w, "RemovalOrder", item->removal_numbers[i]);
        if (item->written_number != 0) {
            xml_number(w, "WrittenOrder", item->written_number);
            xml_number(w, "WrittenSeconds", item->written_s);
        }
    }
    xml_close(w, element);
}

static void send_page(struct s3_request *r, struct bytes next, bool is_sealed)
{
    const struct listing *l = r->state;
    char *token = next.n != 0 ? trash_token_write(r, next, is_sealed) : NULL;
    struct xml_writer w;

    if (next.n != 0 && token == NULL)
        return;
    s3_begin(r, 200);
    xml_begin(&w, "Trash");
    for (size_t i = 0; i < l->count; i++)
        write_item(r, &w, l->items[i]);
    if (l->retention_ms != 0)
        xml_number(&w, "RetentionSeconds", l->retention_ms / 1000);
    if (l->since_s != 0)
        xml_number(&w, "RemovalsSince", l->since_s);
    if (token != NULL)
        xml_text(&w, "NextContinuationToken", token);
    xml_send(r, &w);
}

static struct bytes prefix_of(const struct listing *l, struct bytes key)
{
    return key.n > l->prefix.n ? common_prefix_of(key, l->prefix.n, l->delimiter) : BYTES_NONE;
}

static bool is_listed(const struct listing *l, struct bytes prefix)
{
    return prefix.n != 0 && l->count != 0 && bytes_eq(prefix, bytes_str(l->items[l->count - 1]->key));
}

/* The position of the first row whose key is not below `key`. */
static struct bytes position_at(struct row_key *k, const struct s3_request *r, struct bytes key)
{
    return row_of_trash(k, ROW_TRASH, r->bucket->entry->id, key, (struct trash_stamp){UINT64_MAX, UINT64_MAX});
}

/* Ends the page before an item that the next one will list, so that the token reveals nothing. */
static void end_before(struct s3_request *r, const S3__TrashItem *item, struct bytes prefix)
{
    struct trash_stamp stamp = {item->time_ms, item->number};
    struct row_key k;

    if (prefix.n != 0)
        send_page(r, position_at(&k, r, prefix), false);
    else
        send_page(r, row_of_trash(&k, ROW_TRASH, r->bucket->entry->id, bytes_str(item->key), stamp), false);
}

/* Moves a position past the rest of a common prefix that is listed.  A key is UTF-8, so its last byte can be raised. */
static void skip_listed(struct row_key *k, const struct s3_request *r, struct bytes *position)
{
    struct row_fields row;
    char after[S3_KEY_MAX];
    struct bytes prefix = row_parse(*position, &row) == 0 ? prefix_of(r->state, row.key) : BYTES_NONE;

    if (!is_listed(r->state, prefix))
        return;
    memcpy(after, prefix.p, prefix.n);
    after[prefix.n - 1] = (char)((uint8_t)after[prefix.n - 1] + 1);
    *position = position_at(k, r, bytes_of(after, prefix.n));
}

static void fetch_rows(struct s3_request *r, struct bytes from);

static void on_rows(struct s3_request *r, S3__Result *result)
{
    struct listing *l = r->state;
    struct row_key k;

    l->retention_ms = result->retention_ms;
    for (size_t i = 0; i < result->n_trash_items; i++) {
        S3__TrashItem *item = result->trash_items[i];
        struct bytes prefix = prefix_of(l, bytes_str(item->key));

        if (!is_admitted(&l->limit, r, item) || is_listed(l, prefix))
            continue;
        if (l->count == l->max_count) {
            end_before(r, item, prefix);
            return;
        }
        item->is_prefix = prefix.n != 0;
        if (item->is_prefix)
            item->key[prefix.n] = '\0';
        l->items[l->count++] = item;
    }
    struct bytes next = result->position != NULL ? bytes_of(result->position->row.data, result->position->row.len) : BYTES_NONE;

    skip_listed(&k, r, &next);
    bool has_room = l->since_s == 0 || l->count < l->max_count / 2; /* end_before() cannot name a marker */

    if (next.n != 0 && has_room && ++l->calls < PAGE_CALLS && r->arena.total < PAGE_ARENA_BYTES)
        fetch_rows(r, next);
    else
        send_page(r, next, true);
}

/* The holder checks that the position lies in this bucket, and has the prefix. */
static void fetch_rows(struct s3_request *r, struct bytes from)
{
    S3__ListTrash list = S3__LIST_TRASH__INIT;
    S3__Position position = S3__POSITION__INIT;

    position.row = (ProtobufCBinaryData){from.n, (uint8_t *)from.p};
    list.prefix = s3_param_or_empty(r, "prefix");
    list.limit = S3_PAGE_MAX;
    list.position = &position;
    list.removals_since_s = ((const struct listing *)r->state)->since_s;
    s3_call(r, r->bucket, S3_CALL(LIST_TRASH, list_trash, &list), on_rows);
}

static bool may_list(const struct s3_request *r)
{
    bool has_versions = r->bucket->versioning != S3__VERSIONING__OFF;

    return may_read(r, "s3:ListBucket", NULL) && (!has_versions || may_read(r, "s3:ListBucketVersions", NULL));
}

static void limit_listing(struct s3_request *r)
{
    struct listing *l = r->state;

    if (trash_limit_step(&l->limit, r, may_list))
        s3_wait(r, 0, limit_listing);
    else
        fetch_rows(r, l->start);
}

/* A policy may hide the keys below a common prefix, and a forged position inside one could search for them. */
static bool read_start(struct s3_request *r, struct listing *l)
{
    struct row_fields row;
    bool is_sealed;

    if (!trash_token_read(r, &l->start, &is_sealed))
        return false;
    if (is_sealed || l->start.n == 0)
        return true;
    if (l->start.p[0] == ROW_TRASH && row_parse(l->start, &row) == 0) {
        size_t prefix_bytes = prefix_of(l, row.key).n;

        if (prefix_bytes == 0 || prefix_bytes == row.key.n)
            return true;
    }
    return s3_failf(r, S3_INVALID_ARGUMENT, TRASH_TOKEN_INVALID);
}

static void start_listing(struct s3_request *r)
{
    if (!may_list(r)) {
        s3_fail(r, S3_ACCESS_DENIED);
        return;
    }
    struct listing *l = s3_new_state(r, sizeof *l);

    if (l == NULL)
        return;
    l->prefix = bytes_str(s3_param_or_empty(r, "prefix"));
    l->delimiter = bytes_str(s3_param_or_empty(r, "delimiter"));
    if (!s3_page_argument(r, "max-keys", bytes_str(s3_param(r, "max-keys")), &l->max_count) || !read_since(r, &l->since_s) ||
        !read_start(r, l))
        return;
    if (l->since_s != 0 && (l->delimiter.n != 0 || l->max_count != S3_PAGE_MAX)) {
        s3_failf(r, S3_INVALID_ARGUMENT, "removals-since cannot be combined with delimiter or max-keys.");
        return;
    }
    trash_limit_init(&l->limit, r);
    limit_listing(r);
}

/* ---- restoring ---- */

struct restore {
    S3__RestoreTrash call;
    S3__TrashItem item;
    const S3__Object *object;
    struct trash_limit limit;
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

/* To delete a marker needs the right to delete that version.  To restore one, which NULL stands for, needs that to add one. */
static bool may_delete(const struct s3_request *r, const S3__Object *marker)
{
    struct s3_access access = {.action = "s3:DeleteObject", .right = S3__RIGHT__WRITE, .bucket = r->bucket, .key = r->key};
    char id[S3_ID_TEXT_BYTES + 1];

    if (marker != NULL)
        access.version = s3_version_format(marker, id);
    return s3_allows(r, &access);
}

static bool may_restore(const struct s3_request *r)
{
    const struct restore *restore = r->state;

    if (restore->object->is_marker)
        return may_delete(r, restore->item.time_ms == 0 ? restore->object : NULL);
    return may_read(r, "s3:GetObject", restore->object) && s3_allows_new_object(r, restore->object);
}

static void limit_restore(struct s3_request *r)
{
    struct restore *restore = r->state;

    if (trash_limit_step(&restore->limit, r, may_restore)) {
        s3_wait(r, 0, limit_restore);
    } else if (!is_admitted(&restore->limit, r, &restore->item)) {
        s3_failf(r, S3_ACCESS_DENIED,
                 "This version was deleted before the key got its present right. An admin key can restore it.");
    } else {
        restore->call.is_dry = false;
        s3_call(r, r->bucket, S3_CALL(RESTORE_TRASH, restore_trash, &restore->call), on_restored);
    }
}

static void on_found(struct s3_request *r, S3__Result *result)
{
    struct restore *restore = r->state;

    restore->object = result->object;
    restore->item.rights_stamp = result->rights_stamp;
    if (result->error == S3_NO_SUCH_VERSION && restore->call.removals_since_s != 0 && restore->item.time_ms == 0) {
        s3_respond(r, 204); /* a null version that has returned has taken the marker's place */
    } else if (result->error == S3_NO_SUCH_VERSION) {
        s3_failf(r, S3_NO_SUCH_VERSION, "The trash does not have this version.");
    } else if (result->error != S3_OK) {
        s3_fail_with(r, result);
    } else if (result->object == NULL) {
        s3_fail(r, S3_INTERNAL_ERROR);
    } else if (!may_restore(r) || !may_replace(r, result)) {
        s3_fail(r, S3_ACCESS_DENIED);
    } else {
        trash_limit_init(&restore->limit, r);
        limit_restore(r);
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

static void start_restore(struct s3_request *r)
{
    struct restore *restore = s3_new_state(r, sizeof *restore);

    if (restore == NULL)
        return;
    s3__restore_trash__init(&restore->call);
    s3__trash_item__init(&restore->item);
    restore->call.item = &restore->item;
    restore->call.is_dry = true;
    restore->item.key = r->key;
    if (read_id(r, &restore->item) && read_since(r, &restore->call.removals_since_s))
        s3_try_call(r, r->bucket, S3_CALL(RESTORE_TRASH, restore_trash, &restore->call), on_found);
}

/* ---- both requests ---- */

static void start(struct s3_request *r)
{
    if (r->operation->target == S3_ON_BUCKET)
        start_listing(r);
    else
        start_restore(r);
}

static void on_role(struct s3_request *r, S3__Result *result)
{
    if (result->access_key == NULL || result->access_key->number != r->signer->number) {
        s3_fail(r, S3_ACCESS_DENIED);
        return;
    }
    r->signer = result->access_key;
    start(r);
}

/* A role can be assumed at once under a new trust, while its cached key still has the stamp of the earlier users. */
void s3_use_trash(struct s3_request *r)
{
    S3__GetKey get = S3__GET_KEY__INIT;

    if (r->bucket->denies_trash_requests) {
        s3_failf(r, S3_ACCESS_DENIED, S3_TRASH_REQUESTS_DENIED);
    } else if (r->signer != NULL && r->signer->trust != NULL) {
        get.id = r->signer->id;
        s3_call(r, NULL, S3_CALL(GET_KEY, get_key, &get), on_role);
    } else {
        start(r);
    }
}
