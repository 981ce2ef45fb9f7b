/* ListObjects in both versions, ListObjectVersions and ListMultipartUploads. */
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/api/handlers.h"
#include "gateway/s3/api/metadata.h"
#include "gateway/s3/api/trash.h"
#include "gateway/s3/base/percent_encoding.h"
#include "gateway/s3/base/public_access.h"
#include "needle/check.h"
#include "net/text/ascii.h"
#include "net/text/number_text.h"

/* Most entries are shorter.  A buffer that grows in steps makes malloc() return its pages to the kernel after each list. */
#define ENTRY_BYTES 512u

struct list {
    S3__List call;
    const S3__Bucket *bucket;
    bool encodes; /* encoding-type=url */
    bool is_v2, shows_owner;
    struct s3_request *asks_for_removers; /* the request, if it has x-dfs-removers; otherwise NULL */
    struct list_item last;
};

/* ---- what the lists share ---- */

static struct list *new_list(struct s3_request *r, S3__Listing listing, const char *marker, const char *limit)
{
    const char *encoding = s3_param(r, "encoding-type");
    struct list *l = s3_new_state(r, sizeof *l);

    if (l == NULL)
        return NULL;
    s3__list__init(&l->call);
    l->bucket = r->bucket;
    l->call.listing = listing;
    l->call.prefix = s3_param_or_empty(r, "prefix");
    l->call.delimiter = s3_param_or_empty(r, "delimiter");
    l->call.after_key = s3_param_or_empty(r, marker);
    l->encodes = encoding != NULL && encoding[0] != '\0';
    if (l->encodes && !bytes_ieq(bytes_str(encoding), BYTES_LIT("url"))) {
        s3_failf(r, S3_INVALID_ARGUMENT, "The only encoding type is url.");
        return NULL;
    }
    return s3_page_argument(r, limit, bytes_str(s3_param(r, limit)), &l->call.limit) ? l : NULL;
}

/* As in AWS, a page of no entries is not truncated. */
static void call_holder(struct s3_request *r, struct list *l, s3_page_step *next)
{
    S3__Result empty = S3__RESULT__INIT;

    if (l->call.limit == 0)
        next(r, &(struct list_page){.result = &empty});
    else
        s3_call_list(r, &l->call, next);
}

static void write_key_text(struct xml_writer *w, const struct list *l, const char *key)
{
    if (l->encodes)
        s3_append_encoded(&w->text, key, "/");
    else
        xml_key_content(w, key);
}

static void write_key(struct xml_writer *w, const struct list *l, const char *name, const char *key)
{
    xml_open(w, name);
    write_key_text(w, l, key);
    xml_close(w, name);
}

/* Returns the entry after which the next page begins, or NULL if there is no next page. */
static const S3__Item *begin_page(struct s3_request *r, struct xml_writer *w, const char *root, const struct list_page *page)
{
    struct list *l = r->state;
    bool is_uploads = l->call.listing == S3__LISTING__UPLOADS;

    s3_begin(r, 200);
    xml_begin(w, root);
    xml_reserve(w, page->count * ENTRY_BYTES);
    xml_text(w, is_uploads ? "Bucket" : "Name", r->bucket_name);
    xml_open(w, "Prefix");
    /* boto3 does not decode this element of the first version, and other SDKs do.  Both understand a plain line feed. */
    if (l->encodes && l->call.listing == S3__LISTING__OBJECTS && !l->is_v2)
        s3_append_encoded(&w->text, l->call.prefix, "/\n");
    else
        write_key_text(w, l, l->call.prefix);
    xml_close(w, "Prefix");
    if (l->call.delimiter[0] != '\0')
        write_key(w, l, "Delimiter", l->call.delimiter);
    xml_number(w, is_uploads ? "MaxUploads" : "MaxKeys", l->call.limit);
    if (l->encodes)
        xml_text(w, "EncodingType", "url");
    xml_bool(w, "IsTruncated", page->result->is_truncated);
    bool has_next = page->result->is_truncated && page->count != 0 && list_item_decode(page->items[page->count - 1], &l->last);
    return has_next ? &l->last.item : NULL;
}

typedef void entry_writer(struct xml_writer *w, const struct list *l, const S3__Item *item);

/* The common prefixes follow all other entries. */
static void end_page(struct s3_request *r, struct xml_writer *w, const struct list_page *page, entry_writer *write_entry)
{
    const struct list *l = r->state;
    struct xml_writer prefixes = {0};
    struct list_item e;
    size_t done = 0;

    for (; done < page->count && list_item_decode(page->items[done], &e); done++) {
        if (e.item.object != NULL) {
            write_entry(w, l, &e.item);
        } else {
            xml_open(&prefixes, "CommonPrefixes");
            write_key(&prefixes, l, "Prefix", e.key);
            xml_close(&prefixes, "CommonPrefixes");
        }
    }
    text_append(&w->text, bytes_of(prefixes.text.data, prefixes.text.len));
    if (done < page->count || prefixes.text.failed)
        s3_fail(r, done < page->count ? S3_INTERNAL_ERROR : S3_SLOW_DOWN);
    else
        xml_send(r, w);
    text_release(&w->text);
    text_release(&prefixes.text);
}

static void write_content(struct xml_writer *w, const S3__Object *object)
{
    char size[NUMBER_TEXT_MAX];

    s3_write_etag(w, object->md5, object->parts);
    s3_write_checksum_kind(w, object->checksum);
    xml_raw(w, BYTES_LIT("<Size>"));
    xml_raw(w, bytes_of(size, number_text_u64(object->size, size)));
    xml_raw(w, BYTES_LIT("</Size><StorageClass>"));
    xml_raw(w, bytes_str(s3_storage_class_name(object)));
    xml_raw(w, BYTES_LIT("</StorageClass>"));
}

/* ---- objects ---- */

static void write_object(struct xml_writer *w, const struct list *l, const S3__Item *item)
{
    char modified[ISO_TIME_BYTES + 1];

    iso_time_format(item->object->time_s * 1000, modified);
    xml_raw(w, BYTES_LIT("<Contents><Key>"));
    write_key_text(w, l, item->key);
    xml_raw(w, BYTES_LIT("</Key><LastModified>"));
    xml_raw(w, bytes_of(modified, ISO_TIME_BYTES));
    xml_raw(w, BYTES_LIT("</LastModified>"));
    write_content(w, item->object);
    if (l->shows_owner)
        xml_owner(w, "Owner", s3_object_owner(l->bucket, item->object));
    xml_raw(w, BYTES_LIT("</Contents>"));
}

/* A continuation token is the last key of its page in hex, so no client can damage it by encoding it wrongly. */
static void write_token(struct xml_writer *w, const char *key)
{
    char escape[3];

    xml_open(w, "NextContinuationToken");
    for (; *key != '\0'; key++) {
        ascii_put_percent(escape, *key);
        text_append(&w->text, bytes_of(escape + 1, 2));
    }
    xml_close(w, "NextContinuationToken");
}

static bool parse_token(struct s3_request *r, const char *token, char **key)
{
    size_t n = (strlen(token) + 1) / 2;

    if ((*key = s3_alloc(r, n + 1)) == NULL)
        return false;
    for (size_t i = 0; i < n; i++) {
        int high = ascii_hex(token[2 * i]), low = ascii_hex(token[2 * i + 1]);
        if (high < 0 || low < 0 || high + low == 0)
            return s3_failf(r, S3_INVALID_ARGUMENT, "The continuation token is invalid.");
        (*key)[i] = (char)(high << 4 | low);
    }
    return true;
}

static void send_objects(struct s3_request *r, const struct list_page *page)
{
    const struct list *l = r->state;
    const char *token = s3_param(r, "continuation-token"), *start = s3_param(r, "start-after");
    struct xml_writer w;
    const S3__Item *last = begin_page(r, &w, "ListBucketResult", page);

    if (l->is_v2) {
        xml_number(&w, "KeyCount", page->count);
        if (start != NULL)
            write_key(&w, l, "StartAfter", start);
        if (token != NULL)
            xml_text(&w, "ContinuationToken", token);
        if (last != NULL)
            write_token(&w, last->key);
    } else {
        write_key(&w, l, "Marker", l->call.after_key);
        if (last != NULL)
            write_key(&w, l, "NextMarker", last->key);
    }
    end_page(r, &w, page, write_object);
}

void s3_list_objects(struct s3_request *r)
{
    bool is_v2 = strcmp(s3_param_or_empty(r, "list-type"), "2") == 0;
    const char *token = s3_param_or_empty(r, "continuation-token");
    struct list *l = new_list(r, S3__LISTING__OBJECTS, is_v2 ? "start-after" : "marker", "max-keys");

    if (l == NULL || (is_v2 && token[0] != '\0' && !parse_token(r, token, &l->call.after_key)))
        return;
    l->is_v2 = is_v2;
    l->shows_owner = !is_v2 || http_params_bool(&r->params, "fetch-owner", false);
    call_holder(r, l, send_objects);
}

/* ---- versions ---- */

static void write_remover(struct xml_writer *w, struct s3_request *r, struct bytes encoded)
{
    const S3__Remover *remover = arena_unpack(&r->arena, &s3__remover__descriptor, encoded);

    if (remover != NULL)
        s3_write_remover(r, w, remover);
}

static void write_version(struct xml_writer *w, const struct list *l, const S3__Item *item)
{
    const char *element = item->object->is_marker ? "DeleteMarker" : "Version";
    char id[S3_ID_TEXT_BYTES + 1];

    xml_open(w, element);
    write_key(w, l, "Key", item->key);
    xml_text(w, "VersionId", s3_version_format(item->object, id));
    xml_bool(w, "IsLatest", item->is_latest);
    xml_time(w, "LastModified", item->object->time_s * 1000);
    if (!item->object->is_marker)
        write_content(w, item->object);
    else if (l->asks_for_removers != NULL)
        write_remover(w, l->asks_for_removers, CONTAINER_OF(item, const struct list_item, item)->remover);
    xml_owner(w, "Owner", s3_object_owner(l->bucket, item->object));
    xml_close(w, element);
}

static void send_versions(struct s3_request *r, const struct list_page *page)
{
    const struct list *l = r->state;
    char id[S3_ID_TEXT_BYTES + 1];
    struct xml_writer w;
    const S3__Item *last = begin_page(r, &w, "ListVersionsResult", page);

    write_key(&w, l, "KeyMarker", l->call.after_key);
    xml_text(&w, "VersionIdMarker", s3_param_or_empty(r, "version-id-marker"));
    if (last != NULL)
        write_key(&w, l, "NextKeyMarker", last->key);
    /* Among other versions, the null version is named by its number, which keeps its place even if the client deletes it. */
    if (last != NULL && last->object != NULL)
        xml_text(&w, "NextVersionIdMarker",
                 page->result->versioning == S3__VERSIONING__OFF ? "null" : s3_id_format(last->object->version, id));
    end_page(r, &w, page, write_version);
}

void s3_list_versions(struct s3_request *r)
{
    const char *version = s3_param_or_empty(r, "version-id-marker");
    struct list *l = new_list(r, S3__LISTING__VERSIONS, "key-marker", "max-keys");

    if (l == NULL)
        return;
    l->asks_for_removers = s3_header(r, "x-dfs-removers").n != 0 ? r : NULL;
    if (version[0] != '\0' && l->call.after_key[0] == '\0')
        s3_failf(r, S3_INVALID_ARGUMENT, "A version-id-marker needs a key-marker.");
    else if (version[0] == '\0' || s3_version_argument(r, version, &l->call.after_version))
        call_holder(r, l, send_versions);
}

/* ---- uploads ---- */

static void write_upload(struct xml_writer *w, const struct list *l, const S3__Item *item)
{
    char id[S3_ID_TEXT_BYTES + 1];

    xml_open(w, "Upload");
    write_key(w, l, "Key", item->key);
    xml_text(w, "UploadId", s3_id_format(item->object->body, id));
    xml_owner(w, "Initiator", item->object->owner);
    xml_owner(w, "Owner", s3_object_owner(l->bucket, item->object));
    xml_text(w, "StorageClass", s3_storage_class_name(item->object));
    xml_time(w, "Initiated", item->object->time_s * 1000);
    s3_write_checksum_kind(w, item->object->checksum);
    xml_close(w, "Upload");
}

static void send_uploads(struct s3_request *r, const struct list_page *page)
{
    const struct list *l = r->state;
    char id[S3_ID_TEXT_BYTES + 1];
    struct xml_writer w;
    const S3__Item *last = begin_page(r, &w, "ListMultipartUploadsResult", page);

    write_key(&w, l, "KeyMarker", l->call.after_key);
    xml_text(&w, "UploadIdMarker", s3_param_or_empty(r, "upload-id-marker"));
    write_key(&w, l, "NextKeyMarker", last != NULL ? last->key : "");
    xml_text(&w, "NextUploadIdMarker", last != NULL && last->object != NULL ? s3_id_format(last->object->body, id) : "");
    end_page(r, &w, page, write_upload);
}

void s3_list_uploads(struct s3_request *r)
{
    const char *upload = s3_param_or_empty(r, "upload-id-marker");
    struct list *l = new_list(r, S3__LISTING__UPLOADS, "key-marker", "max-uploads");

    if (l == NULL)
        return;
    if (upload[0] != '\0' && l->call.after_key[0] != '\0') { /* AWS ignores the one marker without the other */
        if ((l->call.after_version = s3_new_message(r, &s3__version_id__descriptor)) == NULL)
            return;
        if (!s3_id_parse(upload, &l->call.after_version->number)) {
            s3_failf(r, S3_INVALID_ARGUMENT, "The upload-id-marker is invalid.");
            return;
        }
    }
    call_holder(r, l, send_uploads);
}
