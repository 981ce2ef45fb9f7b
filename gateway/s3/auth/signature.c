#define OPENSSL_SUPPRESS_DEPRECATED /* for the reasons in net/auth/hmac.c */
#include "gateway/s3/auth/signature.h"

#include <sodium.h>
#include <stdlib.h>

#include "gateway/s3/base/names.h"
#include "needle/check.h"
#include "net/clock/credential_time.h"
#include "net/http/http_util.h"
#include "net/sys/system_clock.h"
#include "net/text/ascii.h"

#define AMZ_PREFIX BYTES_LIT("x-amz-")
#define SCOPE_SUFFIX BYTES_LIT("/s3/aws4_request")
#define STS_SCOPE_SUFFIX   BYTES_LIT("/sts/aws4_request")
#define CONTENT_SHA256 "x-amz-content-sha256"
#define REPEATED_PARAMETER REJECTED(S3_INVALID_ARGUMENT, "A query parameter is given twice.")
#define NO_DATE REJECTED(S3_ACCESS_DENIED, "A signed request needs a valid x-amz-date or Date header.")

/* Returns `count` if there is no such header. */
static uint32_t index_of(const struct http_header *headers, uint32_t count, struct bytes name)
{
    uint32_t i = 0;
    while (i < count && !bytes_ieq(headers[i].name, name))
        i++;
    return i;
}

static struct bytes header_of(const struct signed_request *q, const char *name)
{
    uint32_t i = index_of(q->query_headers, q->query_header_count, bytes_str(name));
    return i < q->query_header_count ? q->query_headers[i].value : http_header_get(q->head, name);
}

static bool is_v2_link(const struct http_params *params)
{
    return http_params_get(params, "AWSAccessKeyId").p != NULL || http_params_get(params, "Signature").p != NULL;
}

/* ---- headers ---- */

/* Joins the later headers of the same name to headers[first], and removes them. */
static bool join_header(struct arena *a, struct http_head *head, uint32_t first)
{
    struct http_header *h = head->headers;
    size_t bytes = h[first].value.n;
    uint32_t kept = first + 1;
    for (uint32_t i = first + 1; i < head->header_count; i++)
        bytes += bytes_ieq(h[i].name, h[first].name) ? 1 + h[i].value.n : 0;
    if (bytes == h[first].value.n)
        return true;
    char *joined = arena_alloc(a, bytes);
    if (joined == NULL)
        return false;
    char *w = mempcpy(joined, h[first].value.p, h[first].value.n);
    for (uint32_t i = first + 1; i < head->header_count; i++) {
        if (bytes_ieq(h[i].name, h[first].name)) {
            *w++ = ',';
            w = mempcpy(w, h[i].value.p, h[i].value.n);
        } else {
            h[kept++] = h[i];
        }
    }
    h[first].value = bytes_of(joined, bytes);
    head->header_count = kept;
    return true;
}

struct verdict signature_join_headers(struct arena *a, struct http_head *head)
{
    for (uint32_t i = 0; i < head->header_count; i++)
        if (!join_header(a, head, i))
            return OUT_OF_MEMORY;
    return ACCEPTED;
}

static int compare_headers(const void *left, const void *right)
{
    struct bytes a = ((const struct http_header *)left)->name, b = ((const struct http_header *)right)->name;
    for (size_t i = 0; i < a.n && i < b.n; i++)
        if (ascii_lower(a.p[i]) != ascii_lower(b.p[i]))
            return ascii_lower(a.p[i]) - ascii_lower(b.p[i]);
    return (a.n > b.n) - (a.n < b.n);
}

static bool acts_as_header(struct bytes name, const struct http_head *head, bool is_v2)
{
    static const char *const of_signature[] = {
        "X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Date", "X-Amz-Expires", "X-Amz-Signature", "X-Amz-SignedHeaders", NULL,
    };
    if (bytes_has_iprefix(name, AMZ_PREFIX))
        return !is_one_of(name, of_signature);
    return is_v2 && (bytes_ieq(name, BYTES_LIT("content-md5")) || bytes_ieq(name, BYTES_LIT("content-type"))) &&
           http_header_get(head, name.p).p == NULL;
}

struct verdict signature_query_headers(struct arena *a, const struct http_head *head, const struct http_params *params,
                                       struct http_header **headers, uint32_t *count)
{
    struct http_header *found = NULL;
    uint32_t n = 0;
    bool is_v2 = is_v2_link(params);
    if (params->count > SIGNATURE_PARAMS_MAX)
        return REJECTED(S3_INVALID_ARGUMENT, "The query has more than 256 parameters.");
    for (uint32_t i = 0; i < params->count; i++) {
        struct bytes name = params->v[i].name, value = bytes_trim(params->v[i].value);
        if (!acts_as_header(name, head, is_v2))
            continue;
        if (!http_is_token(name) || !http_is_value(value))
            return REJECTED(S3_INVALID_ARGUMENT, "A query parameter that stands for a header is not valid as a header.");
        struct bytes sent = http_header_get(head, name.p);
        if (sent.p != NULL && !bytes_eq(sent, value))
            return REJECTED(S3_ACCESS_DENIED, "A header contradicts the query parameter of the same name.");
        if (sent.p != NULL)
            continue;
        const char *lower = arena_lower(a, name);
        if (lower == NULL || (found == NULL && (found = arena_array(a, params->count - i, sizeof *found)) == NULL))
            return OUT_OF_MEMORY;
        found[n++] = (struct http_header){bytes_of(lower, name.n), value};
    }
    if (n > 1)
        qsort(found, n, sizeof *found, compare_headers);
    for (uint32_t i = 1; i < n; i++)
        if (bytes_eq(found[i - 1].name, found[i].name))
            return REPEATED_PARAMETER;
    *headers = found;
    *count = n;
    return ACCEPTED;
}

/* ---- reading a signature ---- */

static bool ends_with(struct bytes text, struct bytes suffix)
{
    return text.n >= suffix.n && bytes_eq(bytes_of(text.p + text.n - suffix.n, suffix.n), suffix);
}

bool signature_parse_credential(struct bytes credential, struct signature *s)
{
    struct bytes service = s->is_for_sts && ends_with(credential, STS_SCOPE_SUFFIX) ? STS_SCOPE_SUFFIX : SCOPE_SUFFIX;

    /* From the end, because the id of a key may contain slashes. */
    if (!ends_with(credential, service))
        return false;
    const char *end = credential.p + credential.n, *suffix = end - service.n;
    const char *region = memrchr(credential.p, '/', (size_t)(suffix - credential.p));
    if (region == NULL || (size_t)(region - credential.p) < 1 + SIGV4_DAY_BYTES)
        return false;
    const char *day = region - SIGV4_DAY_BYTES;
    uint64_t number;
    s->key_id = bytes_of(credential.p, (size_t)(day - 1 - credential.p));
    s->scope = bytes_of(day, (size_t)(end - day));
    return day[-1] == '/' && bytes_u64(bytes_of(day, SIGV4_DAY_BYTES), &number) && s->scope.n <= SIGV4_SCOPE_MAX;
}

static struct verdict check_credential(struct bytes credential, enum s3_error error, struct signature *s)
{
    if (!signature_parse_credential(credential, s))
        return REJECTED(error, "The credential must have the form KEY/YYYYMMDD/REGION/s3/aws4_request.");
    if (memcmp(s->scope.p, s->time, SIGV4_DAY_BYTES) != 0)
        return REJECTED(error, "The date in the credential is not the date of the request.");
    return ACCEPTED;
}

static bool parse_time(struct bytes text, struct signature *s, uint64_t *unix_s)
{
    if (sigv4_time_parse(text, unix_s) != 0)
        return false;
    memcpy(s->time, text.p, SIGV4_TIME_BYTES);
    return true;
}

/* An HTTP date, or one with another zone than GMT, as `date -R` and many clients of Version 2 write it. */
static bool parse_date(struct bytes text, uint64_t *unix_s)
{
    char as_gmt[HTTP_DATE_BYTES];
    size_t before_zone = sizeof as_gmt - strlen("GMT");
    uint64_t hhmm = 0;
    if (http_date_parse(text, unix_s) == 0)
        return true;
    if (text.n < sizeof as_gmt)
        return false;
    struct bytes zone = bytes_of(text.p + before_zone, text.n - before_zone);
    bool is_offset = zone.n == strlen("+hhmm") && (zone.p[0] == '+' || zone.p[0] == '-') &&
                     bytes_u64(bytes_of(zone.p + 1, zone.n - 1), &hhmm);
    memcpy(mempcpy(as_gmt, text.p, before_zone), "GMT", sizeof as_gmt - before_zone);
    if ((!is_offset && !bytes_eq(zone, BYTES_LIT("UTC"))) || http_date_parse(bytes_of(as_gmt, sizeof as_gmt), unix_s) != 0)
        return false;
    uint64_t offset_s = hhmm / 100 * 3600 + hhmm % 100 * 60;
    *unix_s = zone.p[0] == '-' ? *unix_s + offset_s : *unix_s - min_u64(offset_s, *unix_s);
    return true;
}

static bool is_skewed(uint64_t signed_s, uint64_t now_s)
{
    struct credential_dates dates = {.issued_s = signed_s, .expires_s = UINT64_MAX};

    return clock_distance(signed_s, now_s) > SIGNATURE_SKEW_MAX_S &&
           clock_distance(signed_s, credential_time_s(now_s, dates)) > SIGNATURE_SKEW_MAX_S;
}

static bool parse_header_time(const struct http_head *head, struct signature *s, uint64_t *unix_s)
{
    struct bytes text = http_header_get(head, "x-amz-date");
    if (text.p == NULL)
        text = http_header_get(head, "date");
    if (parse_time(text, s, unix_s))
        return true;
    if (text.n == 0 || !parse_date(text, unix_s))
        return false;
    sigv4_time_format(*unix_s, s->time);
    return true;
}

/* "Credential=..., SignedHeaders=..., Signature=...", in any order. */
static bool parse_fields(struct bytes fields, struct bytes *credential, struct signature *s)
{
    struct bytes field, name = BYTES_NONE;
    while (bytes_split(&fields, ',', &field)) {
        field = bytes_trim(field);
        bytes_split(&field, '=', &name);
        struct bytes *to = bytes_eq(name, BYTES_LIT("Credential"))      ? credential
                           : bytes_eq(name, BYTES_LIT("SignedHeaders")) ? &s->signed_headers
                           : bytes_eq(name, BYTES_LIT("Signature"))     ? &s->value
                                                                        : NULL;
        if (to == NULL || to->p != NULL || field.n == 0)
            return false;
        *to = field;
    }
    return credential->p != NULL && s->signed_headers.p != NULL && s->value.p != NULL;
}

/* "ID:SIGNATURE".  The id may contain colons, and base64 has none. */
static struct verdict parse_v2_header(const struct http_head *head, struct bytes text, uint64_t now_s, struct signature *s)
{
    const char *colon = text.n > 0 ? memrchr(text.p, ':', text.n) : NULL;
    uint64_t signed_s;
    if (colon == NULL)
        return REJECTED(S3_INVALID_ARGUMENT, "An Authorization header of Version 2 must have the form AWS KEY:SIGNATURE.");
    if (!parse_header_time(head, s, &signed_s))
        return NO_DATE;
    if (is_skewed(signed_s, now_s))
        return REJECTED(S3_REQUEST_TIME_TOO_SKEWED, NULL);
    s->key_id = bytes_of(text.p, (size_t)(colon - text.p));
    s->value = bytes_of(colon + 1, text.n - s->key_id.n - 1);
    if (s->payload_hash.p == NULL)
        s->payload_hash = BYTES_LIT(SIGV4_UNSIGNED_PAYLOAD);
    s->kind = SIGNATURE_V2;
    return ACCEPTED;
}

static struct verdict parse_header(const struct http_head *head, struct bytes text, uint64_t now_s, struct signature *s)
{
    struct bytes algorithm = BYTES_NONE, credential = BYTES_NONE;
    uint64_t signed_s;
    bytes_split(&text, ' ', &algorithm);
    if (bytes_eq(algorithm, BYTES_LIT("AWS")))
        return parse_v2_header(head, text, now_s, s);
    if (!bytes_eq(algorithm, BYTES_LIT(SIGV4_ALGORITHM)))
        return REJECTED(S3_INVALID_ARGUMENT, "The Authorization header has an unsupported type. Use " SIGV4_ALGORITHM ".");
    if (!parse_fields(text, &credential, s))
        return REJECTED(S3_AUTHORIZATION_HEADER_MALFORMED, "Authorization needs Credential, SignedHeaders and Signature.");
    if (!parse_header_time(head, s, &signed_s))
        return NO_DATE;
    struct verdict v = check_credential(credential, S3_AUTHORIZATION_HEADER_MALFORMED, s);
    if (v.error != S3_OK)
        return v;
    if (is_skewed(signed_s, now_s))
        return REJECTED(S3_REQUEST_TIME_TOO_SKEWED, NULL);
    /* The sender has then signed the digest of the body, which is not known until all of the body has been accepted. */
    if (s->payload_hash.p == NULL && (head->chunked || head->content_length > 0))
        return REJECTED(S3_INVALID_REQUEST, "A signed request with a body needs the header " CONTENT_SHA256 ". Its value is the "
                                            "SHA-256 of the body, or " SIGV4_UNSIGNED_PAYLOAD ".");
    if (s->payload_hash.p == NULL)
        s->payload_hash = BYTES_LIT(SIGV4_EMPTY_SHA256);
    s->kind = SIGNATURE_V4;
    return ACCEPTED;
}

static struct verdict parse_v4_link(const struct http_params *params, uint64_t now_s, struct signature *s)
{
    struct bytes credential = http_params_get(params, "X-Amz-Credential"), expires = http_params_get(params, "X-Amz-Expires");
    uint64_t signed_s, lifetime_s;
    s->signed_headers = http_params_get(params, "X-Amz-SignedHeaders");
    s->value = http_params_get(params, "X-Amz-Signature");
    if (!bytes_eq(http_params_get(params, "X-Amz-Algorithm"), BYTES_LIT(SIGV4_ALGORITHM)))
        return REJECTED(S3_AUTHORIZATION_QUERY_PARAMETERS, "X-Amz-Algorithm must be " SIGV4_ALGORITHM ".");
    if (credential.n == 0 || expires.n == 0 || s->signed_headers.n == 0 || s->value.n == 0)
        return REJECTED(S3_AUTHORIZATION_QUERY_PARAMETERS,
                        "A signed link needs X-Amz-Credential, X-Amz-Expires, X-Amz-SignedHeaders and X-Amz-Signature.");
    if (!parse_time(http_params_get(params, "X-Amz-Date"), s, &signed_s))
        return REJECTED(S3_AUTHORIZATION_QUERY_PARAMETERS, "X-Amz-Date must have the form YYYYMMDDTHHMMSSZ.");
    struct verdict v = check_credential(credential, S3_AUTHORIZATION_QUERY_PARAMETERS, s);
    if (v.error != S3_OK)
        return v;
    bool is_negative = expires.p[0] == '-';
    if (!bytes_u64(bytes_of(expires.p + is_negative, expires.n - is_negative), &lifetime_s))
        return REJECTED(S3_AUTHORIZATION_QUERY_PARAMETERS, "X-Amz-Expires must be a number of seconds.");
    if (!is_negative && lifetime_s > SIGNATURE_LINK_MAX_S)
        return REJECTED(S3_AUTHORIZATION_QUERY_PARAMETERS, "X-Amz-Expires must be at most 604800 seconds, which is 7 days.");
    now_s = credential_time_s(now_s, (struct credential_dates){.issued_s = signed_s, .expires_s = signed_s + lifetime_s});
    if (is_negative || lifetime_s == 0 || now_s >= signed_s + lifetime_s)
        return REJECTED(S3_ACCESS_DENIED, "Request has expired");
    if (signed_s > now_s + SIGNATURE_SKEW_MAX_S)
        return REJECTED(S3_ACCESS_DENIED, "Request is not valid yet");
    s->kind = SIGNATURE_V4;
    s->is_link = true;
    s->age_s = now_s - min_u64(now_s, signed_s);
    return ACCEPTED;
}

void signature_date_form(struct bytes date, uint64_t now_s, struct signature *s)
{
    uint64_t signed_s;

    s->age_s = sigv4_time_parse(date, &signed_s) == 0 ? now_s - min_u64(now_s, signed_s) : now_s;
}

static struct verdict parse_v2_link(const struct http_params *params, uint64_t now_s, struct signature *s)
{
    uint64_t expires_s;
    s->key_id = http_params_get(params, "AWSAccessKeyId");
    s->value = http_params_get(params, "Signature");
    if (s->key_id.n == 0 || s->value.n == 0 || !bytes_u64(http_params_get(params, "Expires"), &expires_s))
        return REJECTED(S3_ACCESS_DENIED, "A Version 2 link needs AWSAccessKeyId, Signature, and Expires in Unix seconds.");
    if (credential_time_s(now_s, (struct credential_dates){.expires_s = expires_s}) >= expires_s)
        return REJECTED(S3_ACCESS_DENIED, "Request has expired");
    s->kind = SIGNATURE_V2;
    s->is_link = true;
    return ACCEPTED;
}

struct verdict signature_parse(const struct signed_request *q, uint64_t now_s, struct signature *s)
{
    struct bytes authorization = http_header_get(q->head, "authorization");
    bool has_header = authorization.n > 0, has_v2_link = is_v2_link(q->params);
    bool has_v4_link = http_params_get(q->params, "X-Amz-Algorithm").p != NULL ||
                       http_params_get(q->params, "X-Amz-Credential").p != NULL ||
                       http_params_get(q->params, "X-Amz-Signature").p != NULL;
    bool is_for_sts = q->body_sha256.p != NULL;
    *s = (struct signature){.payload_hash = is_for_sts ? q->body_sha256 : header_of(q, CONTENT_SHA256), .is_for_sts = is_for_sts};
    if (is_for_sts && !bytes_has_iprefix(authorization, BYTES_LIT(SIGV4_ALGORITHM " ")))
        return REJECTED(S3_ACCESS_DENIED, "This action needs an Authorization header with " SIGV4_ALGORITHM ".");
    if (has_header + has_v4_link + has_v2_link > 1)
        return REJECTED(S3_INVALID_ARGUMENT, "A request may have only one signature, in the Authorization header or in the query.");
    if (has_header)
        return parse_header(q->head, authorization, now_s, s);
    if (s->payload_hash.p == NULL)
        s->payload_hash = BYTES_LIT(SIGV4_UNSIGNED_PAYLOAD);
    return has_v4_link ? parse_v4_link(q->params, now_s, s) : has_v2_link ? parse_v2_link(q->params, now_s, s) : ACCEPTED;
}

/* ---- the text of Version 4 ---- */

static void append_line(struct text_buffer *out, struct bytes text)
{
    text_append(out, text);
    text_append(out, BYTES_LIT("\n"));
}

static struct verdict append_v4_path(struct text_buffer *out, struct bytes sent, enum signed_form form)
{
    char decoded[HTTP_TARGET_MAX];
    size_t n;
    if (sent.n > sizeof decoded || http_percent_decode(sent, false, decoded, &n) != 0)
        return REJECTED(S3_INVALID_URI, NULL);
    if (form == SIGNED_USUALLY)
        sigv4_append_encoded(out, bytes_of(decoded, n), true);
    else
        text_append(out, sent);
    return ACCEPTED;
}

/* The canonical query is sorted, so it would not say which of two parameters with one name comes first. */
static struct verdict append_v4_query(struct text_buffer *out, const struct http_params *params, bool is_link)
{
    struct http_param sorted[SIGNATURE_PARAMS_MAX];
    size_t n = 0;
    CHECK(params->count <= SIGNATURE_PARAMS_MAX);
    for (uint32_t i = 0; i < params->count; i++)
        if (!is_link || !bytes_eq(params->v[i].name, BYTES_LIT("X-Amz-Signature")))
            sorted[n++] = params->v[i];
    return params->count - n <= 1 && sigv4_append_query(out, sorted, n) ? ACCEPTED : REPEATED_PARAMETER;
}

/* Two x-amz-* headers are signed even if they are not listed: the digest is the last line of the canonical request, and the time
 * is in the string to sign. */
static bool must_be_listed(struct bytes name, const struct signature *s)
{
    if (!bytes_has_iprefix(name, AMZ_PREFIX))
        return bytes_ieq(name, BYTES_LIT("host"));
    return !bytes_ieq(name, BYTES_LIT(CONTENT_SHA256)) && (s->is_link || !bytes_ieq(name, BYTES_LIT("x-amz-date")));
}

static struct verdict append_v4_headers(struct text_buffer *out, const struct signed_request *q, const struct signature *s)
{
    const struct http_head *head = q->head;
    enum s3_error malformed = s->is_link ? S3_AUTHORIZATION_QUERY_PARAMETERS : S3_AUTHORIZATION_HEADER_MALFORMED;
    bool listed[ARRAY_LEN(head->headers)] = {0};
    struct bytes names = s->signed_headers, name;
    for (uint32_t n = 0; bytes_split(&names, ';', &name); n++) {
        uint32_t i = index_of(head->headers, head->header_count, name);
        bool is_sent = i < head->header_count;
        if (n == HTTP_HEADERS_MAX || !http_is_token(name) || (is_sent && listed[i]))
            return REJECTED(malformed, "The list of signed headers is malformed, or names a header twice.");
        if (is_sent)
            listed[i] = true;
        sigv4_append_header(out, name, is_sent ? head->headers[i].value : BYTES_NONE);
    }
    for (uint32_t i = 0; i < head->header_count; i++)
        if (!listed[i] && must_be_listed(head->headers[i].name, s))
            return REJECTED(S3_ACCESS_DENIED, "The Host header and all x-amz-* headers of the request must be signed.");
    return ACCEPTED;
}

static struct verdict v4_text(const struct signed_request *q, const struct signature *s, enum signed_form form,
                              struct text_buffer *out)
{
    struct verdict v;
    append_line(out, q->head->method_text);
    if ((v = append_v4_path(out, q->head->raw_path, form)).error != S3_OK)
        return v;
    append_line(out, BYTES_NONE);
    if (form == SIGNED_AS_SENT && !s->is_link)
        text_append(out, q->head->query);
    else if ((v = append_v4_query(out, q->params, s->is_link)).error != S3_OK)
        return v;
    append_line(out, BYTES_NONE);
    if ((v = append_v4_headers(out, q, s)).error != S3_OK)
        return v;
    append_line(out, BYTES_NONE);
    append_line(out, s->signed_headers);
    text_append(out, s->payload_hash);
    return ACCEPTED;
}

/* ---- the text of Version 2 ---- */

/* Version 2 signs only the parameters on a list, which is older than many operations.  The one that has selected the operation is
 * therefore always added, or a link for PutObject would also work with "&retention". */
static bool is_v2_subresource(const struct signed_request *q, struct bytes name)
{
    static const char *const names[] = {
        "accelerate", "acl", "analytics", "cors", "delete", "inventory", "lifecycle", "location", "logging", "metrics",
        "notification", "object-lock", "partNumber", "policy", "replication", "requestPayment", "response-cache-control",
        "response-content-disposition", "response-content-encoding", "response-content-language", "response-content-type",
        "response-expires", "restore", "select", "select-type", "tagging", "torrent", "uploadId", "uploads", "versionId",
        "versioning", "versions", "website", NULL,
    };
    return is_one_of(name, names) || (q->subresource != NULL && bytes_eq(name, bytes_str(q->subresource)));
}

/* Values are signed without escapes, so "partNumber=1&uploadId=2" could also be a single parameter. */
static bool hides_subresource(const struct signed_request *q, struct bytes value)
{
    struct bytes piece, name;
    bytes_split(&value, '&', &piece);
    while (bytes_split(&value, '&', &piece))
        if (bytes_split(&piece, '=', &name) && is_v2_subresource(q, name))
            return true;
    return false;
}

static void append_v2_headers(struct text_buffer *out, const struct signed_request *q)
{
    struct http_header sorted[ARRAY_LEN(q->head->headers) + SIGNATURE_PARAMS_MAX];
    uint32_t sent = q->head->header_count;
    size_t n = 0;
    for (uint32_t i = 0; i < sent + q->query_header_count; i++) {
        const struct http_header *h = i < sent ? &q->head->headers[i] : &q->query_headers[i - sent];
        if (bytes_has_iprefix(h->name, AMZ_PREFIX))
            sorted[n++] = *h;
    }
    qsort(sorted, n, sizeof *sorted, compare_headers);
    for (size_t i = 0; i < n; i++) {
        for (size_t k = 0; k < sorted[i].name.n; k++)
            text_append(out, bytes_of(&(char){ascii_lower(sorted[i].name.p[k])}, 1));
        text_append(out, BYTES_LIT(":"));
        append_line(out, sorted[i].value);
    }
}

static int compare_params(const void *left, const void *right)
{
    return strcmp(((const struct http_param *)left)->name.p, ((const struct http_param *)right)->name.p);
}

static struct verdict append_v2_query(struct text_buffer *out, const struct signed_request *q)
{
    struct http_param sorted[SIGNATURE_PARAMS_MAX];
    size_t n = 0;
    CHECK(q->params->count <= SIGNATURE_PARAMS_MAX);
    for (uint32_t i = 0; i < q->params->count; i++)
        if (is_v2_subresource(q, q->params->v[i].name))
            sorted[n++] = q->params->v[i];
    qsort(sorted, n, sizeof *sorted, compare_params);
    for (size_t i = 0; i < n; i++) {
        if (i > 0 && bytes_eq(sorted[i - 1].name, sorted[i].name))
            return REPEATED_PARAMETER;
        if (hides_subresource(q, sorted[i].value))
            return REJECTED(S3_ACCESS_DENIED, "The value of a parameter is ambiguous in Signature Version 2. Use Version 4.");
        text_append(out, i == 0 ? BYTES_LIT("?") : BYTES_LIT("&"));
        text_append(out, sorted[i].name);
        if (sorted[i].value.n > 0) {
            text_append(out, BYTES_LIT("="));
            text_append(out, sorted[i].value);
        }
    }
    return ACCEPTED;
}

static struct verdict v2_text(const struct signed_request *q, const struct signature *s, enum signed_form form,
                              struct text_buffer *out)
{
    struct bytes sent = q->head->raw_path;
    append_line(out, q->head->method_text);
    append_line(out, header_of(q, "content-md5"));
    append_line(out, header_of(q, "content-type"));
    if (s->is_link)
        append_line(out, http_params_get(q->params, "Expires"));
    else /* x-amz-date replaces Date, and is signed with the other x-amz-* headers */
        append_line(out, http_header_get(q->head, "x-amz-date").p == NULL ? http_header_get(q->head, "date") : BYTES_NONE);
    append_v2_headers(out, q);
    if (q->host_bucket != NULL) {
        text_append(out, BYTES_LIT("/"));
        text_append(out, bytes_str(q->host_bucket));
    }
    text_append(out, sent);
    /* A slash after a key would name another object.  So would one after "/bucket%2Fkey", if that were decoded first. */
    bool is_bucket = q->host_bucket == NULL && sent.n > 1 && memchr(sent.p + 1, '/', sent.n - 1) == NULL &&
                     memchr(sent.p, '%', sent.n) == NULL;
    if (form == SIGNED_WITH_OTHER_PATH && is_bucket)
        text_append(out, BYTES_LIT("/"));
    return append_v2_query(out, q);
}

struct verdict signature_text(const struct signed_request *q, const struct signature *s, enum signed_form form,
                              struct text_buffer *out)
{
    struct verdict v = s->kind == SIGNATURE_V4 ? v4_text(q, s, form, out) : v2_text(q, s, form, out);
    return out->failed != 0 ? OUT_OF_MEMORY : v;
}

static void sha1_with_key(const uint8_t key[SHA_CBLOCK], uint8_t pad, struct bytes text, uint8_t out[SHA_DIGEST_LENGTH])
{
    uint8_t block[SHA_CBLOCK];
    SHA_CTX hash;
    for (size_t i = 0; i < sizeof block; i++)
        block[i] = key[i] ^ pad;
    SHA1_Init(&hash);
    SHA1_Update(&hash, block, sizeof block);
    SHA1_Update(&hash, text.p, text.n);
    SHA1_Final(out, &hash);
    explicit_bzero(block, sizeof block);
}

bool signature_v2_matches(struct bytes secret, struct bytes text, struct bytes signature)
{
    uint8_t key[SHA_CBLOCK] = {0}, mac[SHA_DIGEST_LENGTH];
    char expected[sodium_base64_ENCODED_LEN(sizeof mac, sodium_base64_VARIANT_ORIGINAL)];
    if (secret.n > sizeof key) {
        SHA_CTX hash;
        SHA1_Init(&hash);
        SHA1_Update(&hash, secret.p, secret.n);
        SHA1_Final(key, &hash);
    } else if (secret.n > 0) {
        memcpy(key, secret.p, secret.n);
    }
    sha1_with_key(key, 0x36, text, mac);
    sha1_with_key(key, 0x5c, bytes_of(mac, sizeof mac), mac);
    explicit_bzero(key, sizeof key);
    sodium_bin2base64(expected, sizeof expected, mac, sizeof mac, sodium_base64_VARIANT_ORIGINAL);
    return signature.n == sizeof expected - 1 && sodium_memcmp(expected, signature.p, signature.n) == 0;
}
