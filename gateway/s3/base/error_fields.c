/* Repeats the header or the parameter that an error is about, and names the limit that it has met. */
#include "gateway/s3/base/error_fields.h"

static void echo_param(const struct s3_request *r, struct xml_writer *w, const char *element, const char *param)
{
    const char *value = s3_param(r, param);

    if (value != NULL)
        xml_echo(w, element, value);
}

static void echo_header(const struct s3_request *r, struct xml_writer *w, const char *element, const char *header)
{
    struct bytes value = s3_header(r, header);

    if (value.n != 0)
        xml_bytes(w, element, bytes_of(value.p, min_u64(value.n, S3_KEY_MAX)));
}

/* The header whose condition has failed, or NULL.  A read fails by If-Match or, without that, by its date.  A write's If-None-Match
 * is usually "*", which then cannot have held. */
static const char *failed_condition(const struct s3_request *r)
{
    enum http_method method = r->http->head.method;

    if ((method == HTTP_PUT || method == HTTP_POST) && s3_header(r, "if-none-match").n != 0)
        return "If-None-Match";
    if (s3_header(r, "if-match").n != 0)
        return "If-Match";
    return s3_header(r, "if-unmodified-since").n != 0 ? "If-Unmodified-Since" : NULL;
}

/* By this element, s3fs tells an object that exists already from an invalid request. */
static void write_condition(const struct s3_request *r, struct xml_writer *w)
{
    const char *header = failed_condition(r);

    if (header != NULL)
        xml_text(w, "Condition", header);
}

/* A method that selects an operation on an object is rejected only for a delete marker. */
static const char *resource_type(const struct s3_request *r)
{
    if (r->key[0] != '\0')
        return r->operation != NULL ? "DeleteMarker" : "OBJECT";
    return r->bucket_name[0] != '\0' ? "BUCKET" : "SERVICE";
}

/* It depends only on the request, and so reveals nothing about a policy. */
static void write_proxy_advice(const struct s3_request *r, struct xml_writer *w)
{
    if (sender_claims(&r->sender, &r->http->head).count != 0)
        xml_text(w, "Advice",
                 "The request has come through a proxy that is not in -s3.trustedProxies. A policy with aws:SourceIp must allow "
                 "both that proxy and its clients.");
}

void s3_write_error_fields(const struct s3_request *r, struct xml_writer *w)
{
    switch (r->error) {
    case S3_ACCESS_DENIED:
        write_proxy_advice(r, w);
        break;
    case S3_PRECONDITION_FAILED:
        write_condition(r, w);
        break;
    case S3_NO_SUCH_VERSION:
        echo_param(r, w, "VersionId", "versionId");
        break;
    case S3_NO_SUCH_UPLOAD:
    case S3_INVALID_PART:
    case S3_INVALID_PART_ORDER:
        echo_param(r, w, "UploadId", "uploadId");
        break;
    case S3_ENTITY_TOO_SMALL:
        if (!r->is_form)
            xml_number(w, "MinSizeAllowed", S3_PART_MIN);
        break;
    case S3_KEY_TOO_LONG:
        if (strlen(r->key) > S3_KEY_MAX)
            xml_number(w, "Size", strlen(r->key));
        xml_number(w, "MaxSizeAllowed", S3_KEY_MAX);
        break;
    case S3_METHOD_NOT_ALLOWED:
        xml_bytes(w, "Method", r->http->head.method_text);
        xml_text(w, "ResourceType", resource_type(r));
        break;
    case S3_INVALID_DIGEST:
        echo_header(r, w, "Content-MD5", "content-md5");
        break;
    case S3_INVALID_STORAGE_CLASS:
        echo_header(r, w, "StorageClassRequested", "x-amz-storage-class");
        break;
    default:
        break;
    }
}

bool s3_fail_with_fields(struct s3_request *r, enum s3_error error, const struct s3_error_field *fields)
{
    if (s3_has_ended(r))
        return false;
    s3_begin(r, s3_error_info(error)->status);
    return s3_fail_begun_with(r, error, NULL, fields);
}
