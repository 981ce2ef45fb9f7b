/* Reads Content-MD5 and the checksum headers, and computes no hash twice: a checksum of the kind MD5 or SHA256 shares its state. */
#include "gateway/s3/data/digests.h"

#include "gateway/s3/auth/payload.h"
#include "net/text/ascii.h"

#define CHECKSUM_PREFIX BYTES_LIT("x-amz-checksum-")

static bool name_kind(struct digests *d, struct s3_request *r, S3__ChecksumKind kind)
{
    if (kind == S3__CHECKSUM_KIND__NO_CHECKSUM)
        return s3_failf(r, S3_INVALID_REQUEST, "The checksum algorithm is not supported.");
    if (d->kind != S3__CHECKSUM_KIND__NO_CHECKSUM && d->kind != kind)
        return s3_failf(r, S3_INVALID_REQUEST, "The request names the checksums %s and %s, but only one is allowed.",
                        checksum_type(d->kind)->name, checksum_type(kind)->name);
    d->kind = kind;
    return true;
}

/* "crc32" for "x-amz-checksum-crc32"; p == NULL for a name without that prefix. */
static struct bytes after_prefix(struct bytes name)
{
    const struct bytes prefix = CHECKSUM_PREFIX;

    return bytes_has_iprefix(name, prefix) ? bytes_of(name.p + prefix.n, name.n - prefix.n) : BYTES_NONE;
}

/* Some SDKs put the checksum of an empty body into every link that they sign for an upload. */
static bool is_placeholder(const struct s3_request *r, S3__ChecksumKind kind, const uint8_t *value)
{
    const struct checksum_type *type = checksum_type(kind);
    uint8_t empty[CHECKSUM_BYTES_MAX];

    return s3_param(r, type->header) != NULL && checksum_of(kind, BYTES_NONE, empty) == 0 && memcmp(empty, value, type->bytes) == 0;
}

static bool expect_checksum(struct digests *d, struct s3_request *r, S3__ChecksumKind kind, struct bytes text)
{
    uint8_t value[CHECKSUM_BYTES_MAX] = {0};
    bool is_valid = checksum_parse(kind, text, value, NULL) == 0;

    if (is_valid && is_placeholder(r, kind, value))
        return true;
    if (!name_kind(d, r, kind))
        return false;
    if (!is_valid)
        return s3_failf(r, S3_BAD_DIGEST, "The value of %s is malformed.", checksum_type(kind)->header);
    if (d->expects_checksum && memcmp(d->expected_checksum, value, sizeof value) != 0)
        return s3_failf(r, S3_BAD_DIGEST, "The request has two values for %s.", checksum_type(kind)->header);
    memcpy(d->expected_checksum, value, sizeof value);
    d->expects_checksum = true;
    return true;
}

static bool expect_trailers(struct digests *d, struct s3_request *r, struct bytes names)
{
    for (struct bytes name; bytes_split(&names, ',', &name);) {
        struct bytes kind = after_prefix(bytes_trim(name));

        if (kind.p == NULL)
            continue;
        if (!name_kind(d, r, checksum_named(kind)))
            return false;
        d->is_in_trailer = true;
    }
    return true;
}

static bool read_checksum_header(struct digests *d, struct s3_request *r, const struct http_header *h)
{
    struct bytes rest = after_prefix(h->name);

    if (bytes_ieq(h->name, BYTES_LIT("x-amz-trailer")))
        return expect_trailers(d, r, h->value);
    if (bytes_ieq(h->name, BYTES_LIT("x-amz-sdk-checksum-algorithm")) || bytes_ieq(rest, BYTES_LIT("algorithm")))
        return s3_param(r, "x-amz-sdk-checksum-algorithm") != NULL || name_kind(d, r, checksum_named(h->value));
    if (rest.p == NULL || bytes_ieq(rest, BYTES_LIT("type")) || bytes_ieq(rest, BYTES_LIT("mode")))
        return true;
    return expect_checksum(d, r, checksum_named(rest), h->value);
}

bool digests_expect(struct digests *d, struct s3_request *r, bool with_checksum)
{
    struct bytes md5 = s3_header(r, "content-md5");
    const struct http_header *h;

    d->expects_sha256 = r->content_sha256 != NULL;
    d->expects_md5 = md5.p != NULL;
    if (d->expects_md5 && !md5_from_base64(md5, d->expected_md5))
        return s3_fail(r, S3_INVALID_DIGEST);
    for (uint32_t at = 0; with_checksum && (h = s3_next_header(r, &at)) != NULL;)
        if (!read_checksum_header(d, r, h))
            return false;
    return true;
}

bool digests_begin(struct digests *d, struct s3_request *r, bool with_md5, S3__ChecksumKind kind)
{
    if (kind != S3__CHECKSUM_KIND__NO_CHECKSUM && checksum_type(kind) == NULL)
        return s3_failf(r, S3_NOT_IMPLEMENTED, "This release does not know the checksum algorithm of the object.");
    if (kind != S3__CHECKSUM_KIND__NO_CHECKSUM && d->kind != S3__CHECKSUM_KIND__NO_CHECKSUM && d->kind != kind)
        return s3_failf(r, S3_INVALID_REQUEST, "The upload uses the checksum %s, but the request has %s.",
                        checksum_type(kind)->name, checksum_type(d->kind)->name);
    if (kind != S3__CHECKSUM_KIND__NO_CHECKSUM)
        d->kind = kind;

    bool is_md5 = d->kind == S3__CHECKSUM_KIND__MD5, is_sha256 = d->kind == S3__CHECKSUM_KIND__SHA256;
    d->has_md5 = with_md5 || d->expects_md5 || is_md5;
    md5_init(&d->md5);
    if (((d->expects_sha256 || is_sha256) && checksum_init(&d->sha256, S3__CHECKSUM_KIND__SHA256) != 0) ||
        (!is_md5 && !is_sha256 && checksum_init(&d->checksum, d->kind) != 0))
        return s3_fail(r, S3_SLOW_DOWN);
    return true;
}

void digests_update_but_md5(struct digests *d, struct bytes in)
{
    checksum_update(&d->sha256, in);
    checksum_update(&d->checksum, in);
}

void digests_update(struct digests *d, struct bytes in)
{
    if (d->has_md5)
        md5_update(&d->md5, in);
    digests_update_but_md5(d, in);
}

bool digests_verify(struct digests *d, struct s3_request *r)
{
    const struct checksum_type *type = checksum_type(d->kind);
    uint8_t sha256[CHECKSUM_BYTES_MAX] = {0};

    if (d->has_md5)
        md5_final(&d->md5, d->md5_value);
    checksum_final(&d->sha256, sha256);
    checksum_final(&d->checksum, d->checksum_value);
    if (d->kind == S3__CHECKSUM_KIND__MD5)
        memcpy(d->checksum_value, d->md5_value, MD5_BYTES);
    if (d->kind == S3__CHECKSUM_KIND__SHA256)
        memcpy(d->checksum_value, sha256, SHA256_DIGEST_LENGTH);

    if (d->expects_sha256 && memcmp(sha256, r->content_sha256, SHA256_DIGEST_LENGTH) != 0)
        return s3_fail(r, S3_CONTENT_SHA256_MISMATCH);
    if (d->expects_md5 && memcmp(d->md5_value, d->expected_md5, MD5_BYTES) != 0)
        return s3_failf(r, S3_BAD_DIGEST, "The Content-MD5 does not match the content.");
    if (d->is_in_trailer) {
        struct bytes text = s3_trailer(r, type->header);

        if (text.p == NULL && !d->expects_checksum) /* some clients announce one that they send as a header */
            return s3_failf(r, S3_MALFORMED_TRAILER, "The trailer %s was announced, but is missing.", type->header);
        if (text.p != NULL && !expect_checksum(d, r, d->kind, text))
            return false;
    }
    if (d->expects_checksum && memcmp(d->checksum_value, d->expected_checksum, type->bytes) != 0)
        return s3_failf(r, S3_BAD_DIGEST, "The %s checksum does not match the content.", type->name);
    return true;
}

void digests_release(struct digests *d)
{
    checksum_release(&d->checksum);
    checksum_release(&d->sha256);
}
