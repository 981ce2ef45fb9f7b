/* CopyObject.  A copy inside a bucket shares the body of its source, unless it needs another checksum, key or
 * collection.  A needle belongs to one file, so a file keeps its body only in a copy onto itself. */
#include "gateway/s3/api/copy.h"

#include "gateway/s3/api/admission.h"
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/api/handlers.h"
#include "gateway/s3/api/lookup.h"
#include "gateway/s3/api/metadata.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/error_fields.h"
#include "gateway/s3/base/object_key.h"
#include "net/text/ascii.h"

/* ---- the source ---- */

static bool may_read_source(const struct s3_request *r, const char *action)
{
    const struct s3_copy_source *s = r->state;
    return s3_allows(r, &(struct s3_access){.action = action, .right = S3__RIGHT__READ, .bucket = s->extent.bucket,
                                            .key = s->call.key, .version = s->version, .object = s->result->object});
}

/* An ETag takes precedence over a date. */
static const char *failed_condition(const struct s3_request *r, enum s3_verdict verdict)
{
    bool is_unchanged = verdict == S3_NOT_MODIFIED;
    const char *of_etag = is_unchanged ? "x-amz-copy-source-If-None-Match" : "x-amz-copy-source-If-Match";
    const char *of_date = is_unchanged ? "x-amz-copy-source-If-Modified-Since" : "x-amz-copy-source-If-Unmodified-Since";

    return s3_header(r, of_etag).n != 0 ? of_etag : of_date;
}

/* Returns false after it has responded with 412. */
static bool check_source_conditions(struct s3_request *r, const S3__Object *source)
{
    enum s3_verdict verdict = s3_read_conditions(r, source, true);

    if (verdict == S3_PROCEED)
        return true;
    const struct s3_error_field fields[] = {{"Condition", failed_condition(r, verdict)}, {0}};

    return s3_fail_with_fields(r, S3_PRECONDITION_FAILED, fields);
}

static void on_source_object(struct s3_request *r, S3__Result *result)
{
    struct s3_copy_source *s = r->state;
    bool is_missing = result->error == S3_NO_SUCH_KEY || result->error == S3_NO_SUCH_VERSION;
    struct s3_body_key *key;

    s->result = result;
    if (is_missing ? !s3_may_list(r, s->extent.bucket, s->call.key) : !may_read_source(r, "s3:GetObject")) {
        s3_fail(r, S3_ACCESS_DENIED);
    } else if (result->error == S3_METHOD_NOT_ALLOWED) {
        s3_failf(r, S3_INVALID_REQUEST, "The source of a copy cannot be a delete marker.");
    } else if (result->error != S3_OK) {
        s3_fail(r, result->error);
    } else if (check_source_conditions(r, result->object) && s3_open_body_key(r, result->object, true, &key)) {
        s->extent.object = result->object;
        s->extent.key = key;
        s->extent.length = result->object->size;
        s->next(r);
    }
}

static void on_source_bucket(struct s3_request *r, const S3__Bucket *bucket)
{
    struct s3_copy_source *s = r->state;
    struct bytes owner = s3_header(r, "x-amz-source-expected-bucket-owner");
    const struct s3_access read = {
        .action = "s3:GetObject", .right = S3__RIGHT__READ, .bucket = bucket, .key = s->call.key, .version = s->version};

    s->extent.bucket = bucket;
    if (bucket == NULL)
        s3_fail(r, S3_NO_SUCH_BUCKET);
    else if ((owner.n != 0 && !bytes_eq(owner, bytes_str(bucket->entry->owner))) || !s3_may_look_up(r, &read, &s->call))
        s3_fail(r, S3_ACCESS_DENIED);
    else
        s3_try_call(r, bucket, S3_CALL(GET_OBJECT, get_object, &s->call), on_source_object);
}

/* The header is "[/]BUCKET/KEY[?versionId=ID]", percent-encoded.  Returns the bucket's name, or NULL after an error response. */
static const char *parse_source(struct s3_request *r, struct s3_copy_source *s)
{
    S3__GetObject *get = &s->call;
    char *text = s3_new_text(r, s3_header(r, "x-amz-copy-source"));
    size_t n;

    if (text == NULL)
        return NULL;
    char *version = strstr(text, "?versionId=");
    if (version != NULL) {
        *version = '\0';
        s->version = version + strlen("?versionId=");
    }
    char *slash = NULL;
    if (http_percent_decode(bytes_str(text), false, text, &n) == 0) {
        text[n] = '\0';
        text += text[0] == '/';
        slash = strchr(text, '/');
    }
    if (slash == NULL || slash == text || slash[1] == '\0') {
        s3_failf(r, S3_INVALID_ARGUMENT, "x-amz-copy-source must be BUCKET/KEY, encoded like the path of a URL.");
        return NULL;
    }
    *slash = '\0';
    get->key = slash + 1;
    enum s3_error error = s3_key_error(get->key);
    return (error == S3_OK || s3_fail(r, error)) && s3_version_argument(r, s->version, &get->version) ? text : NULL;
}

void s3_open_copy_source(struct s3_request *r, s3_step *next)
{
    struct s3_copy_source *s = r->state;

    s->next = next;
    s3__get_object__init(&s->call);
    const char *bucket = parse_source(r, s);
    if (bucket != NULL)
        s3_find_bucket(r, bucket, on_source_bucket);
}

void s3_put_source_version(struct s3_request *r, const struct s3_copy_source *source)
{
    s3_put_version(r, "x-amz-copy-source-version-id", source->extent.object, source->result->versioning);
}

/* ---- the copy ---- */

struct copy {
    struct s3_copy_source source;
    S3__PutObject call;
    struct s3_body_key *key;
    S3__ChecksumKind checksum; /* that the request asks for */
    bool replaces_headers, replaces_tags;
};

static void on_committed(struct s3_request *r, S3__Result *result)
{
    const struct copy *c = r->state;
    const S3__Object *object = result->object;
    struct xml_writer w;

    s3_begin(r, 200);
    s3_put_source_version(r, &c->source);
    s3_put_written_headers(r, object);
    xml_begin(&w, "CopyObjectResult");
    xml_time(&w, "LastModified", object->time_s * 1000);
    s3_write_etag(&w, object->md5, object->parts);
    s3_write_checksum(&w, object->checksum, object->parts, object->checksum);
    xml_send(r, &w);
}

static void commit_part(struct s3_request *r, S3__Part *part)
{
    struct copy *c = r->state;

    c->call.part = part;
    s3_take_part(c->call.object, part);
    s3_call(r, r->bucket, S3_CALL(PUT_OBJECT, put_object, &c->call), on_committed);
}

static void commit_reference(struct s3_request *r, struct copy *c)
{
    S3__Object *object = c->call.object, *source = c->source.result->object;

    c->call.source = source;
    c->call.source_key = c->source.call.key;
    object->size = source->size;
    object->md5 = source->md5;
    object->parts = source->parts;
    object->checksum = source->checksum;
    if (s3_share_body_key(r, object, c->source.extent.key))
        s3_call(r, r->bucket, S3_CALL(PUT_OBJECT, put_object, &c->call), on_committed);
}

/* The commit decides a version's id, an expiry, and the status of a conditional copy. */
static bool has_late_headers(const struct s3_request *r)
{
    const struct copy *c = r->state;

    return r->bucket->versioning == S3__VERSIONING__ENABLED || r->bucket->n_lifecycle != 0 || c->call.conditions != NULL;
}

static void put_early_headers(struct s3_request *r)
{
    const struct copy *c = r->state;

    s3_put_source_version(r, &c->source);
    s3_put_cipher_headers(r, c->call.object);
}

static void copy_content(struct s3_request *r)
{
    const struct copy *c = r->state;
    const S3__Checksum *old = c->source.extent.object->checksum;
    struct s3_storage how = {.storage_class = c->call.object->storage_class, .checksum = c->checksum, .key = c->key};

    if (how.checksum == S3__CHECKSUM_KIND__NO_CHECKSUM)
        how.checksum = s3_has_checksum(old) ? old->kind : S3__CHECKSUM_KIND__CRC64NVME; /* the default of AWS */
    s3_keep_alive(r, has_late_headers(r) ? NULL : put_early_headers);
    s3_copy_content(r, &c->source.extent, how, commit_part);
}

static bool asks_for_same_body(const struct s3_request *r, const struct copy *c)
{
    const S3__Object *source = c->source.extent.object;
    const S3__Cipher *from = source->cipher, *to = c->call.object->cipher;
    bool keeps_cipher = from == NULL ? to == NULL : to != NULL && !from->is_customers && !to->is_customers;
    bool keeps_checksum = c->checksum == S3__CHECKSUM_KIND__NO_CHECKSUM ||
                          (source->checksum != NULL && source->checksum->kind == c->checksum && !source->checksum->composite);
    bool keeps_collection = source->size == 0 || source->collection_hash == c->call.object->collection_hash;
    bool keeps_bucket = c->source.extent.bucket->entry->id == r->bucket->entry->id;

    return keeps_bucket && keeps_cipher && keeps_checksum && keeps_collection;
}

/* A copy has one part, so it needs a checksum of the whole content.  A source that is too large to be read keeps its own. */
static bool can_share_body(const struct s3_request *r, const struct copy *c)
{
    const S3__Object *source = c->source.extent.object;
    bool is_composite = source->checksum != NULL && source->checksum->composite;

    if (r->bucket->binding != NULL) /* the other links of a file are other objects, so new content parts this key from them */
        return asks_for_same_body(r, c) && strcmp(c->source.call.key, r->key) == 0 && !source->has_links;
    return asks_for_same_body(r, c) && (!is_composite || source->size > S3_PART_MAX);
}

/* Whether the request copies an object onto itself, and asks for no change. */
static bool changes_nothing(const struct s3_request *r, const struct copy *c)
{
    return asks_for_same_body(r, c) && strcmp(c->source.call.key, r->key) == 0 && c->source.call.version == NULL &&
           !c->replaces_headers && s3_header(r, "x-amz-storage-class").n == 0 &&
           s3_header(r, "x-amz-server-side-encryption").n == 0 && s3_header(r, "x-amz-website-redirect-location").n == 0;
}

static void on_source(struct s3_request *r)
{
    struct copy *c = r->state;
    const S3__Object *source = c->source.extent.object;
    S3__Object *object = c->call.object;

    if (!c->replaces_headers && !s3_copy_headers(r, object, source))
        return;
    if (!c->replaces_tags) {
        object->tags = source->tags;
        object->n_tags = source->n_tags;
    }
    if (!s3_authorize_new_object(r, object))
        return;
    if (!c->replaces_tags && source->n_tags != 0 && !may_read_source(r, "s3:GetObjectTagging"))
        s3_failf(r, S3_ACCESS_DENIED, "The signer may not copy the tags of the source.");
    else if (changes_nothing(r, c))
        s3_failf(r, S3_INVALID_REQUEST, "A copy onto itself must replace the metadata, storage class, checksum or encryption.");
    else if (can_share_body(r, c))
        commit_reference(r, c);
    else if (source->size > S3_PART_MAX)
        s3_failf(r, S3_INVALID_REQUEST, "A source of more than 5 GiB must be copied in parts.");
    else
        s3_admit_object(r, source->size, c->call.conditions, copy_content);
}

static bool parse_directive(struct s3_request *r, const char *header, bool *replaces)
{
    struct bytes value = s3_header(r, header);

    *replaces = bytes_eq(value, BYTES_LIT("REPLACE"));
    return *replaces || value.n == 0 || bytes_eq(value, BYTES_LIT("COPY")) ||
           s3_failf(r, S3_INVALID_ARGUMENT, "%s must be COPY or REPLACE.", header);
}

void s3_copy_object(struct s3_request *r)
{
    struct copy *c = s3_new_state(r, sizeof *c);

    if (c == NULL || !parse_directive(r, "x-amz-metadata-directive", &c->replaces_headers) ||
        !parse_directive(r, "x-amz-tagging-directive", &c->replaces_tags) || !s3_reject_header(r, "x-amz-copy-source-range"))
        return;
    s3__put_object__init(&c->call);
    c->call.key = r->key;
    S3__Object *object = c->call.object = s3_new_object(r);
    if (object != NULL && (!c->replaces_headers || s3_take_headers(r, object)) && (!c->replaces_tags || s3_take_tags(r, object)) &&
        s3_checksum_argument(r, &c->checksum) && s3_write_conditions(r, &c->call.conditions) && s3_new_body_key(r, object, &c->key))
        s3_open_copy_source(r, on_source);
}
