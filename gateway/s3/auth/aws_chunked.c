#define OPENSSL_SUPPRESS_DEPRECATED /* for the reasons in net/auth/hmac.c */
#include "gateway/s3/auth/aws_chunked.h"

#include "net/http/http_parse.h"
#include "net/text/ascii.h"

#define CHUNK_SIGNATURE BYTES_LIT("chunk-signature=")
#define TRAILER_SIGNATURE BYTES_LIT("x-amz-trailer-signature")
#define BAD_FRAMING REJECTED(S3_INCOMPLETE_BODY, "The aws-chunked framing of the body is malformed.")

static struct verdict verify_chunk(struct aws_chunked *c)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    if (c->signer == NULL)
        return ACCEPTED;
    SHA256_Final(digest, &c->hash);
    sigv4_sign_chunk(c->signer, digest);
    if (!sigv4_matches(c->signer, bytes_of(c->signature, sizeof c->signature)))
        return REJECTED(S3_SIGNATURE_DOES_NOT_MATCH, "The signature of a chunk is not the one that the secret key gives.");
    return ACCEPTED;
}

static bool parse_size(struct bytes text, uint64_t *size)
{
    *size = 0;
    for (size_t i = 0; i < text.n; i++) {
        int digit = ascii_hex(text.p[i]);
        if (digit < 0 || *size >> 60 != 0)
            return false;
        *size = *size << 4 | (uint64_t)digit;
    }
    return text.n > 0;
}

static struct verdict begin_chunk(struct aws_chunked *c, struct bytes line)
{
    struct bytes size;
    if (!bytes_split(&line, ';', &size) || !parse_size(size, &c->left))
        return BAD_FRAMING;
    if (c->signer != NULL) {
        if (line.n != CHUNK_SIGNATURE.n + SIGV4_HEX_BYTES || !bytes_has_iprefix(line, CHUNK_SIGNATURE))
            return REJECTED(S3_SIGNATURE_DOES_NOT_MATCH, "A chunk has no valid chunk-signature.");
        memcpy(c->signature, line.p + CHUNK_SIGNATURE.n, SIGV4_HEX_BYTES);
        SHA256_Init(&c->hash);
    }
    if (c->left > c->unannounced)
        return REJECTED(S3_INCOMPLETE_BODY, "The chunks are longer than x-amz-decoded-content-length.");
    c->unannounced -= c->left;
    c->state = c->left > 0 ? AWS_CHUNK_CONTENT : AWS_CHUNK_TRAILERS;
    return c->left > 0 ? ACCEPTED : verify_chunk(c);
}

static bool keep_text(struct aws_chunked *c, struct bytes in)
{
    if (in.n > sizeof c->text - c->text_bytes)
        return false;
    memcpy(c->text + c->text_bytes, in.p, in.n);
    c->text_bytes += in.n;
    return true;
}

/* Collects the line before a chunk's content, or the empty one after it. */
static struct verdict feed_line(struct aws_chunked *c, struct bytes in, size_t *used)
{
    const char *end = memchr(in.p, '\n', in.n);
    *used = end != NULL ? (size_t)(end + 1 - in.p) : in.n;
    if (!keep_text(c, bytes_of(in.p, *used)))
        return BAD_FRAMING;
    if (end == NULL)
        return ACCEPTED;
    if (c->text_bytes < 2 || c->text[c->text_bytes - 2] != '\r')
        return BAD_FRAMING;
    struct bytes line = bytes_of(c->text, c->text_bytes - 2);
    c->text_bytes = 0;
    if (c->state == AWS_CHUNK_SIZE)
        return begin_chunk(c, line);
    c->state = AWS_CHUNK_SIZE;
    return line.n == 0 ? verify_chunk(c) : BAD_FRAMING;
}

struct verdict aws_chunked_feed(struct aws_chunked *c, struct bytes in, size_t *used, take_fn *take, void *arg)
{
    struct verdict v = ACCEPTED;
    for (*used = 0; *used < in.n && v.error == S3_OK;) {
        struct bytes rest = bytes_of(in.p + *used, in.n - *used);
        size_t n = rest.n;
        if (c->state == AWS_CHUNK_CONTENT) {
            rest.n = min_u64(rest.n, c->left);
            n = take(arg, rest);
            if (c->signer != NULL)
                SHA256_Update(&c->hash, rest.p, n);
            if ((c->left -= n) == 0)
                c->state = AWS_CHUNK_END;
            if (n < rest.n) {
                *used += n;
                break;
            }
        } else if (c->state != AWS_CHUNK_TRAILERS) {
            v = feed_line(c, rest, &n);
        } else if (!keep_text(c, rest)) {
            v = REJECTED(S3_MALFORMED_TRAILER, "The trailers are too long.");
        }
        *used += n;
    }
    return v;
}

/* ---- trailers ---- */

/* Clients differ in their line ends here, and some put an empty line before the signature.  A line without a colon has a value
 * with p == NULL. */
static bool next_trailer(struct bytes *rest, struct http_header *trailer)
{
    struct bytes line;
    while (bytes_split(rest, '\n', &line)) {
        if (line.n > 0 && line.p[line.n - 1] == '\r')
            line.n--;
        if (line.n > 0 && bytes_split(&line, ':', &trailer->name)) {
            trailer->value = bytes_trim(line);
            return true;
        }
    }
    return false;
}

struct bytes aws_chunked_trailer(const struct aws_chunked *c, struct bytes name)
{
    struct http_header trailer;
    for (struct bytes rest = bytes_of(c->text, c->text_bytes); next_trailer(&rest, &trailer);)
        if (bytes_ieq(trailer.name, name))
            return trailer.value;
    return BYTES_NONE;
}

/* Whether every announced trailer is there, and `count` in all. */
static bool has_announced_trailers(const struct aws_chunked *c, size_t count)
{
    struct bytes names = c->has_trailers ? c->trailer_names : BYTES_NONE, name;
    size_t announced = 0;
    for (; names.n > 0 && bytes_split(&names, ',', &name); announced++)
        if (announced == count || aws_chunked_trailer(c, bytes_trim(name)).p == NULL)
            return false;
    return announced == count;
}

struct verdict aws_chunked_end(struct aws_chunked *c)
{
    struct http_header trailer;
    uint8_t digest[SHA256_DIGEST_LENGTH];
    bool is_signed = c->signer != NULL && c->has_trailers;
    size_t count = 0;
    if (c->state != AWS_CHUNK_TRAILERS || c->unannounced > 0)
        return REJECTED(S3_INCOMPLETE_BODY, NULL);
    SHA256_Init(&c->hash);
    for (struct bytes rest = bytes_of(c->text, c->text_bytes); next_trailer(&rest, &trailer);) {
        if (trailer.value.p == NULL || !http_is_token(trailer.name) || !http_is_value(trailer.value))
            return REJECTED(S3_MALFORMED_TRAILER, NULL);
        if (is_signed && bytes_ieq(trailer.name, TRAILER_SIGNATURE))
            continue;
        count++;
        SHA256_Update(&c->hash, trailer.name.p, trailer.name.n);
        SHA256_Update(&c->hash, ":", 1);
        SHA256_Update(&c->hash, trailer.value.p, trailer.value.n);
        SHA256_Update(&c->hash, "\n", 1);
    }
    if (!has_announced_trailers(c, count))
        return REJECTED(S3_MALFORMED_TRAILER, "The trailers are not those that x-amz-trailer has announced.");
    if (!is_signed)
        return ACCEPTED;
    SHA256_Final(digest, &c->hash);
    sigv4_sign_trailers(c->signer, digest);
    if (!sigv4_matches(c->signer, aws_chunked_trailer(c, TRAILER_SIGNATURE)))
        return REJECTED(S3_SIGNATURE_DOES_NOT_MATCH, "The signature of the trailers is not the one that the secret key gives.");
    return ACCEPTED;
}
