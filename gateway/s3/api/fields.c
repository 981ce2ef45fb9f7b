/* Writes the ETag, version, checksum, expiration and URL of an object into a response. */
#include "gateway/s3/api/fields.h"

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/base/checksum.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/percent_encoding.h"
#include "gateway/s3/data/data.h"
#include "net/text/ascii.h"
#include "net/text/number_text.h"

static void put_own(struct s3_request *r, const char *name, const char *value)
{
    http_reply_own_header(r->http, bytes_str(name), bytes_str(value));
}

void s3_put_etag(struct s3_request *r, ProtobufCBinaryData md5, uint32_t parts)
{
    char text[ETAG_TEXT_MAX];
    put_own(r, "ETag", s3_etag_format(md5, parts, text).p);
}

void s3_put_date(struct s3_request *r, const char *name, uint64_t unix_s)
{
    char text[HTTP_DATE_BYTES + 1];

    http_date_format(unix_s, text);
    put_own(r, name, text);
}

void s3_put_number(struct s3_request *r, const char *name, uint64_t value)
{
    char text[NUMBER_TEXT_MAX];

    number_text_u64(value, text);
    put_own(r, name, text);
}

void s3_put_version(struct s3_request *r, const char *name, const S3__Object *object, S3__Versioning versioning)
{
    char text[S3_ID_TEXT_BYTES + 1];

    if (versioning != S3__VERSIONING__OFF)
        put_own(r, name, s3_version_format(object, text));
}

void s3_put_expiration(struct s3_request *r, const S3__Object *object)
{
    struct s3_expiry expiry = s3_object_expiry(r->bucket, r->key, object);
    struct text_buffer value = {0};
    char date[HTTP_DATE_BYTES + 1];

    if (expiry.rule == NULL)
        return;
    http_date_format(expiry.time_s, date);
    text_printf(&value, "expiry-date=\"%s\", rule-id=\"", date);
    s3_append_encoded(&value, expiry.rule->id, "");
    text_append(&value, BYTES_LIT("\""));
    if (!value.failed)
        put_own(r, "x-amz-expiration", value.data);
    text_release(&value);
}

void s3_put_written_headers(struct s3_request *r, const S3__Object *object)
{
    if (!object->is_null)
        s3_put_version(r, "x-amz-version-id", object, S3__VERSIONING__ENABLED);
    s3_put_expiration(r, object);
    s3_put_cipher_headers(r, object);
}

bool s3_has_checksum(const S3__Checksum *c)
{
    return c != NULL && checksum_type(c->kind) != NULL;
}

const char *s3_checksum_type_name(const S3__Checksum *c)
{
    return c != NULL && c->composite ? "COMPOSITE" : "FULL_OBJECT";
}

void s3_put_checksum(struct s3_request *r, const S3__Checksum *c, uint32_t parts, const S3__Checksum *whole)
{
    char text[CHECKSUM_TEXT_MAX];

    if (!s3_has_checksum(c))
        return;
    put_own(r, checksum_type(c->kind)->header, checksum_format(c, parts, text));
    if (whole != NULL)
        put_own(r, "x-amz-checksum-type", s3_checksum_type_name(whole));
}

void s3_write_checksum(struct xml_writer *w, const S3__Checksum *c, uint32_t parts, const S3__Checksum *whole)
{
    char text[CHECKSUM_TEXT_MAX];

    if (!s3_has_checksum(c))
        return;
    xml_text(w, checksum_type(c->kind)->element, checksum_format(c, parts, text));
    if (whole != NULL)
        xml_text(w, "ChecksumType", s3_checksum_type_name(whole));
}

void s3_write_checksum_kind(struct xml_writer *w, const S3__Checksum *c)
{
    if (!s3_has_checksum(c))
        return;
    xml_text(w, "ChecksumAlgorithm", checksum_type(c->kind)->name);
    xml_text(w, "ChecksumType", s3_checksum_type_name(c));
}

void s3_write_etag(struct xml_writer *w, ProtobufCBinaryData md5, uint32_t parts)
{
    char text[ETAG_TEXT_MAX];
    struct bytes etag = s3_etag_format(md5, parts, text);

    xml_raw(w, BYTES_LIT("<ETag>&quot;"));
    xml_raw(w, bytes_of(etag.p + 1, etag.n - 2));
    xml_raw(w, BYTES_LIT("&quot;</ETag>"));
}

const char *s3_object_url(struct s3_request *r)
{
    const struct sender *s = &r->sender;
    struct text_buffer t = {0};

    text_printf(&t, "%s://%.*s", s->is_secure ? "https" : "http", BYTES_SHOWN(s->host, 300));
    if (s->port != 0 && s->port != (s->is_secure ? 443 : 80) && sender_port_suffix(s).n == 0)
        text_printf(&t, ":%u", s->port);
    text_printf(&t, "/%s%s", r->is_host_style ? "" : r->bucket_name, r->is_host_style ? "" : "/");
    s3_append_encoded(&t, r->key, "/");
    const char *url = t.failed ? NULL : arena_text(&r->arena, bytes_of(t.data, t.len));
    text_release(&t);
    if (url == NULL)
        s3_fail(r, S3_SLOW_DOWN);
    return url;
}
