/* GetObject, HeadObject and GetObjectAttributes. */
#include <inttypes.h>
#include <stdio.h>

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/api/handlers.h"
#include "gateway/s3/api/locks.h"
#include "gateway/s3/api/lookup.h"
#include "gateway/s3/api/metadata.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/data/data.h"
#include "net/text/ascii.h"

#define RESTARTS_MAX 3u

struct get {
    const S3__Result *result;
    struct s3_extent extent;
    bool is_partial;              /* the response has a Content-Range */
    const S3__Checksum *checksum; /* of the extent, or NULL */
    bool is_part;
};

static void put_validators(struct s3_request *r, const S3__Result *result)
{
    s3_put_etag(r, result->object->md5, result->object->parts);
    s3_put_date(r, "Last-Modified", result->object->time_s);
    s3_put_version(r, "x-amz-version-id", result->object, result->versioning);
}

static bool may_read_tags(const struct s3_request *r, const S3__Object *object)
{
    return s3_allows(r, &(struct s3_access){.action = "s3:GetObjectTagging", .right = S3__RIGHT__READ, .bucket = r->bucket,
                                            .key = r->key, .version = s3_param(r, "versionId"), .object = object});
}

static void begin_response(struct s3_request *r)
{
    const struct get *g = r->state;
    const S3__Object *object = g->extent.object;

    s3_begin(r, g->is_partial ? 206 : 200);
    put_validators(r, g->result);
    http_reply_own_header(r->http, BYTES_LIT("Accept-Ranges"), BYTES_LIT("bytes"));
    if (g->is_partial)
        http_reply_headerf(r->http, "Content-Range", "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, g->extent.offset,
                           g->extent.offset + g->extent.length - 1, object->size);
    if (g->is_part)
        s3_put_number(r, "x-amz-mp-parts-count", object->parts);
    if (g->checksum != NULL && bytes_ieq(s3_header(r, "x-amz-checksum-mode"), BYTES_LIT("ENABLED")))
        s3_put_checksum(r, g->checksum, g->is_part ? 0 : object->parts, object->checksum);
    if (object->n_tags != 0 && may_read_tags(r, object))
        s3_put_number(r, "x-amz-tagging-count", object->n_tags);
    if (s3_param(r, "versionId") == NULL)
        s3_put_expiration(r, object);
    s3_put_lock_headers(r, object);
    s3_put_cipher_headers(r, object);
    s3_put_stored_headers(r, object, false);
}

/* Returns false after it has responded with 304 or 412. */
static bool check_conditions(struct s3_request *r, const S3__Result *result)
{
    enum s3_verdict verdict = s3_read_conditions(r, result->object, false);

    if (verdict == S3_CONDITION_FAILS)
        return s3_fail(r, S3_PRECONDITION_FAILED);
    if (verdict == S3_NOT_MODIFIED) {
        s3_begin(r, 304);
        put_validators(r, result);
        s3_put_stored_headers(r, result->object, true);
        http_reply_bytes(r->http, BYTES_NONE);
    }
    return verdict == S3_PROCEED;
}

static bool if_range_holds(const struct s3_request *r, const S3__Object *object)
{
    struct bytes value = s3_header(r, "if-range");
    uint64_t time_s;

    return value.n == 0 || (http_date_parse(value, &time_s) == 0 ? time_s == object->time_s : s3_etag_listed(value, object));
}

/* The AWS Common Runtime begins each download with a range, and recognizes an empty object by ActualObjectSize. */
static bool reject_range(struct s3_request *r, struct bytes range, uint64_t object_bytes)
{
    const char *requested = s3_new_text(r, range);
    char size[sizeof "18446744073709551615"];

    if (requested == NULL)
        return false;
    snprintf(size, sizeof size, "%" PRIu64, object_bytes);
    s3_begin(r, 416);
    http_reply_headerf(r->http, "Content-Range", "bytes */%s", size);
    return s3_fail_begun_with(r, S3_INVALID_RANGE, NULL,
                              (struct s3_error_field[]){{"RangeRequested", requested}, {"ActualObjectSize", size}, {0}});
}

/* As in AWS, a malformed Range, or one with several ranges, selects the whole object. */
static bool select_range(struct s3_request *r, struct get *g)
{
    struct bytes value = s3_header(r, "range");
    const S3__Object *object = g->extent.object;
    struct http_range ranges[HTTP_RANGES_MAX];
    uint32_t count;

    if (value.n == 0 || memchr(value.p, ',', value.n) != NULL || !if_range_holds(r, object))
        return true;
    enum http_range_verdict verdict = http_range_parse(value, object->size, ranges, &count);
    if (verdict == HTTP_RANGE_UNSATISFIABLE)
        return reject_range(r, value, object->size);
    if (verdict == HTTP_RANGE_OK) {
        g->extent.offset = ranges[0].first;
        g->extent.length = ranges[0].count;
        g->is_partial = true;
        g->checksum = NULL;
    }
    return true;
}

/* An object that was not uploaded in parts is its own first part.  Content-Range cannot describe an empty part. */
static void select_part(struct get *g)
{
    if (g->extent.object->parts != 0 && g->result->n_parts != 0) {
        g->extent.offset = g->result->part_offset;
        g->extent.length = g->result->parts[0]->size;
        g->checksum = g->result->parts[0]->checksum;
        g->is_part = true;
    }
    g->is_partial = g->extent.length != 0;
}

static void restart_download(struct s3_request *r)
{
    if (r->restarts == RESTARTS_MAX) {
        s3_failf(r, S3_SERVICE_UNAVAILABLE, "A mount keeps overwriting the file. Try again.");
        return;
    }
    r->restarts++;
    s3_get_object(r);
}

static void send_object(struct s3_request *r, S3__Result *result)
{
    struct get *g = s3_new_state(r, sizeof *g);
    struct s3_body_key *key;

    if (g == NULL || !s3_open_body_key(r, result->object, false, &key) || !check_conditions(r, result))
        return;
    g->result = result;
    g->extent = (struct s3_extent){.bucket = r->bucket, .object = result->object, .key = key, .length = result->object->size};
    g->checksum = result->object->checksum;
    if (s3_param(r, "partNumber") != NULL)
        select_part(g);
    else if (!select_range(r, g))
        return;
    if (r->http->head.method == HTTP_HEAD) {
        begin_response(r);
        http_reply_source(r->http, NULL, g->extent.length);
    } else if (g->extent.length == 0) {
        begin_response(r);
        http_reply_bytes(r->http, BYTES_NONE);
    } else {
        s3_send_content(r, &g->extent, begin_response, restart_download);
    }
}

void s3_get_object(struct s3_request *r)
{
    S3__GetObject get = S3__GET_OBJECT__INIT;

    if (!s3_check_overrides(r) || (s3_param(r, "partNumber") != NULL && !s3_part_number_argument(r, &get.part_number)))
        return;
    if (get.part_number != 0 && s3_header(r, "range").n != 0)
        s3_failf(r, S3_INVALID_REQUEST, "A request may have a Range or a partNumber, but not both.");
    else
        s3_look_up_parts(r, &get, send_object);
}

/* ---- attributes ---- */

enum attribute { ETAG, CHECKSUM, OBJECT_PARTS, STORAGE_CLASS, OBJECT_SIZE, ATTRIBUTES };

struct attribute_query {
    bool wants[ATTRIBUTES];
    uint32_t parts_after, parts_limit;
};

static bool parse_attribute_query(struct s3_request *r, struct attribute_query *q)
{
    static const char *const names[ATTRIBUTES] = {"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"};
    struct bytes rest = s3_header(r, "x-amz-object-attributes"), name;

    *q = (struct attribute_query){0};
    if (rest.n == 0)
        return s3_failf(r, S3_INVALID_REQUEST, "The request needs the header x-amz-object-attributes.");
    while (bytes_split(&rest, ',', &name)) {
        enum attribute a = ETAG;
        while (a < ATTRIBUTES && !bytes_eq(bytes_trim(name), bytes_str(names[a])))
            a++;
        if (a == ATTRIBUTES)
            return s3_failf(r, S3_INVALID_ARGUMENT, "x-amz-object-attributes names an unknown attribute.");
        q->wants[a] = true;
    }
    return s3_page_argument(r, "x-amz-max-parts", s3_header(r, "x-amz-max-parts"), &q->parts_limit) &&
           s3_number_argument(r, "x-amz-part-number-marker", s3_header(r, "x-amz-part-number-marker"), &q->parts_after);
}

static void write_parts(struct xml_writer *w, const struct attribute_query *q, const S3__Result *result)
{
    xml_open(w, "ObjectParts");
    xml_number(w, "PartsCount", result->object->parts);
    xml_number(w, "PartNumberMarker", q->parts_after);
    xml_number(w, "NextPartNumberMarker", result->n_parts != 0 ? result->parts[result->n_parts - 1]->number : 0);
    xml_number(w, "MaxParts", q->parts_limit);
    xml_bool(w, "IsTruncated", result->is_truncated);
    for (size_t i = 0; i < result->n_parts; i++) {
        xml_open(w, "Part");
        xml_number(w, "PartNumber", result->parts[i]->number);
        xml_number(w, "Size", result->parts[i]->size);
        if (s3_has_checksum(result->object->checksum))
            s3_write_checksum(w, result->parts[i]->checksum, 0, NULL);
        xml_close(w, "Part");
    }
    xml_close(w, "ObjectParts");
}

static void send_attributes(struct s3_request *r, S3__Result *result)
{
    const S3__Object *object = result->object;
    struct attribute_query q;
    struct s3_body_key *key;
    struct xml_writer w;
    char etag[ETAG_TEXT_MAX];

    if (!parse_attribute_query(r, &q) || !s3_open_body_key(r, object, false, &key) || !check_conditions(r, result))
        return;
    s3_begin(r, 200);
    s3_put_date(r, "Last-Modified", object->time_s);
    s3_put_version(r, "x-amz-version-id", object, result->versioning);
    xml_begin(&w, "GetObjectAttributesResponse");
    if (q.wants[ETAG])
        xml_bytes(&w, "ETag", s3_etag_unquote(s3_etag_format(object->md5, object->parts, etag)));
    if (q.wants[CHECKSUM] && s3_has_checksum(object->checksum)) {
        xml_open(&w, "Checksum");
        s3_write_checksum(&w, object->checksum, object->parts, object->checksum);
        xml_close(&w, "Checksum");
    }
    if (q.wants[OBJECT_PARTS] && object->parts != 0)
        write_parts(&w, &q, result);
    if (q.wants[STORAGE_CLASS])
        xml_text(&w, "StorageClass", s3_storage_class_name(object));
    if (q.wants[OBJECT_SIZE])
        xml_number(&w, "ObjectSize", object->size);
    xml_send(r, &w);
}

void s3_get_object_attributes(struct s3_request *r)
{
    S3__GetObject get = S3__GET_OBJECT__INIT;
    struct attribute_query q;

    if (!parse_attribute_query(r, &q))
        return;
    get.parts_after = q.parts_after;
    get.parts_limit = q.wants[OBJECT_PARTS] ? q.parts_limit : 0;
    s3_look_up_parts(r, &get, send_attributes);
}
