/* The table of checksum kinds, their text form, and the libraries that compute them.  For the hashes it uses libcrypto's low-level
 * calls, which need no provider and no allocation. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "gateway/s3/base/checksum.h"

#include <isa-l/crc.h>
#include <sodium.h>
#include <stdio.h>
#include <xxhash.h>

#include "gateway/s3/base/crc64.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/text/ascii.h"

#define CRC32_POLYNOMIAL 0xedb88320u /* reflected */
#define PARTS_MAX 10000u

#define TYPE(name, lower, bytes, is_crc) \
    [S3__CHECKSUM_KIND__##name] = {#name, "x-amz-checksum-" lower, "Checksum" #name, bytes, is_crc}
static const struct checksum_type types[CHECKSUM_KINDS] = {
    TYPE(CRC32, "crc32", 4, true),
    TYPE(CRC32C, "crc32c", 4, true),
    TYPE(CRC64NVME, "crc64nvme", 8, true),
    TYPE(SHA1, "sha1", 20, false),
    TYPE(SHA256, "sha256", 32, false),
    TYPE(SHA512, "sha512", 64, false),
    TYPE(MD5, "md5", 16, false),
    TYPE(XXHASH64, "xxhash64", 8, false),
    TYPE(XXHASH3, "xxhash3", 8, false),
    TYPE(XXHASH128, "xxhash128", 16, false),
};

const struct checksum_type *checksum_type(S3__ChecksumKind kind)
{
    return kind != S3__CHECKSUM_KIND__NO_CHECKSUM && (unsigned)kind < CHECKSUM_KINDS ? &types[kind] : NULL;
}

S3__ChecksumKind checksum_named(struct bytes name)
{
    for (unsigned kind = 1; kind < CHECKSUM_KINDS; kind++)
        if (bytes_ieq(name, bytes_str(types[kind].name)))
            return (S3__ChecksumKind)kind;
    return S3__CHECKSUM_KIND__NO_CHECKSUM;
}

/* ---- text ---- */

int checksum_parse(S3__ChecksumKind kind, struct bytes text, uint8_t out[CHECKSUM_BYTES_MAX], uint32_t *parts)
{
    const struct checksum_type *type = checksum_type(kind);
    uint64_t count = 0;
    size_t n;

    if (type == NULL || text.n == 0)
        return DFS_EINVAL;
    const char *dash = memchr(text.p, '-', text.n);
    if (dash != NULL) {
        struct bytes digits = bytes_of(dash + 1, (size_t)(text.p + text.n - dash - 1));

        if (parts == NULL || !bytes_u64(digits, &count) || count == 0 || count > PARTS_MAX)
            return DFS_EINVAL;
        text.n = (size_t)(dash - text.p);
    }
    if (sodium_base642bin(out, type->bytes, text.p, text.n, NULL, &n, NULL, sodium_base64_VARIANT_ORIGINAL) != 0 ||
        n != type->bytes)
        return DFS_EINVAL;
    if (parts != NULL)
        *parts = (uint32_t)count;
    return 0;
}

const char *checksum_format(const S3__Checksum *c, uint32_t parts, char out[CHECKSUM_TEXT_MAX])
{
    sodium_bin2base64(out, CHECKSUM_TEXT_MAX, c->value.data, min_u64(c->value.len, CHECKSUM_BYTES_MAX),
                      sodium_base64_VARIANT_ORIGINAL);
    if (c->composite && parts != 0) {
        size_t n = strlen(out);

        snprintf(out + n, CHECKSUM_TEXT_MAX - n, "-%u", parts);
    }
    return out;
}

/* ---- computing ---- */

int checksum_init(struct checksum_state *s, S3__ChecksumKind kind)
{
    s->kind = S3__CHECKSUM_KIND__NO_CHECKSUM;
    switch (kind) {
    case S3__CHECKSUM_KIND__NO_CHECKSUM:
    case S3__CHECKSUM_KIND__CRC32:
    case S3__CHECKSUM_KIND__CRC32C:
    case S3__CHECKSUM_KIND__CRC64NVME:
        s->crc = 0;
        break;
    case S3__CHECKSUM_KIND__SHA1:
        SHA1_Init(&s->sha1);
        break;
    case S3__CHECKSUM_KIND__SHA256:
        SHA256_Init(&s->sha256);
        break;
    case S3__CHECKSUM_KIND__SHA512:
        SHA512_Init(&s->sha512);
        break;
    case S3__CHECKSUM_KIND__MD5:
        md5_init(&s->md5);
        break;
    case S3__CHECKSUM_KIND__XXHASH64:
        if ((s->xxh64 = XXH64_createState()) == NULL)
            return DFS_ENOMEM;
        XXH64_reset(s->xxh64, 0);
        break;
    case S3__CHECKSUM_KIND__XXHASH3:
    case S3__CHECKSUM_KIND__XXHASH128:
        if ((s->xxh3 = XXH3_createState()) == NULL)
            return DFS_ENOMEM;
        (kind == S3__CHECKSUM_KIND__XXHASH3 ? XXH3_64bits_reset : XXH3_128bits_reset)(s->xxh3);
        break;
    default:
        return DFS_EINVAL;
    }
    s->kind = kind;
    return 0;
}

void checksum_update(struct checksum_state *s, struct bytes in)
{
    if (in.n == 0)
        return;
    switch (s->kind) {
    case S3__CHECKSUM_KIND__CRC32:
        s->crc = crc32_gzip_refl((uint32_t)s->crc, (const unsigned char *)in.p, in.n);
        break;
    case S3__CHECKSUM_KIND__CRC32C:
        s->crc = crc32c((uint32_t)s->crc, in.p, in.n);
        break;
    case S3__CHECKSUM_KIND__CRC64NVME:
        s->crc = crc64_nvme(s->crc, in);
        break;
    case S3__CHECKSUM_KIND__SHA1:
        SHA1_Update(&s->sha1, in.p, in.n);
        break;
    case S3__CHECKSUM_KIND__SHA256:
        SHA256_Update(&s->sha256, in.p, in.n);
        break;
    case S3__CHECKSUM_KIND__SHA512:
        SHA512_Update(&s->sha512, in.p, in.n);
        break;
    case S3__CHECKSUM_KIND__MD5:
        md5_update(&s->md5, in);
        break;
    case S3__CHECKSUM_KIND__XXHASH64:
        XXH64_update(s->xxh64, in.p, in.n);
        break;
    case S3__CHECKSUM_KIND__XXHASH3:
        XXH3_64bits_update(s->xxh3, in.p, in.n);
        break;
    case S3__CHECKSUM_KIND__XXHASH128:
        XXH3_128bits_update(s->xxh3, in.p, in.n);
        break;
    default:
        break;
    }
}

void checksum_final(struct checksum_state *s, uint8_t out[CHECKSUM_BYTES_MAX])
{
    XXH128_hash_t wide;

    switch (s->kind) {
    case S3__CHECKSUM_KIND__CRC32:
    case S3__CHECKSUM_KIND__CRC32C:
        be32_put(out, (uint32_t)s->crc);
        break;
    case S3__CHECKSUM_KIND__CRC64NVME:
        be64_put(out, s->crc);
        break;
    case S3__CHECKSUM_KIND__SHA1:
        SHA1_Final(out, &s->sha1);
        break;
    case S3__CHECKSUM_KIND__SHA256:
        SHA256_Final(out, &s->sha256);
        break;
    case S3__CHECKSUM_KIND__SHA512:
        SHA512_Final(out, &s->sha512);
        break;
    case S3__CHECKSUM_KIND__MD5:
        md5_final(&s->md5, out);
        break;
    case S3__CHECKSUM_KIND__XXHASH64:
        be64_put(out, XXH64_digest(s->xxh64));
        break;
    case S3__CHECKSUM_KIND__XXHASH3:
        be64_put(out, XXH3_64bits_digest(s->xxh3));
        break;
    case S3__CHECKSUM_KIND__XXHASH128:
        wide = XXH3_128bits_digest(s->xxh3);
        be64_put(out, wide.high64);
        be64_put(out + 8, wide.low64);
        break;
    default:
        break;
    }
    checksum_release(s);
}

void checksum_release(struct checksum_state *s)
{
    if (s->kind == S3__CHECKSUM_KIND__XXHASH64)
        XXH64_freeState(s->xxh64);
    else if (s->kind == S3__CHECKSUM_KIND__XXHASH3 || s->kind == S3__CHECKSUM_KIND__XXHASH128)
        XXH3_freeState(s->xxh3);
    s->kind = S3__CHECKSUM_KIND__NO_CHECKSUM;
}

int checksum_of(S3__ChecksumKind kind, struct bytes in, uint8_t out[CHECKSUM_BYTES_MAX])
{
    struct checksum_state s;
    int rc = checksum_init(&s, kind);

    if (rc != 0)
        return rc;
    checksum_update(&s, in);
    checksum_final(&s, out);
    return 0;
}

void checksum_combine(S3__ChecksumKind kind, uint8_t *crc, const uint8_t *next, uint64_t next_bytes)
{
    if (kind == S3__CHECKSUM_KIND__CRC32) {
        be32_put(crc, (uint32_t)crc_shift(be32_get(crc), 8 * next_bytes, CRC32_POLYNOMIAL, 32) ^ be32_get(next));
    } else if (kind == S3__CHECKSUM_KIND__CRC32C) {
        be32_put(crc, crc32c_combine(be32_get(crc), be32_get(next), next_bytes));
    } else {
        CHECK(kind == S3__CHECKSUM_KIND__CRC64NVME);
        be64_put(crc, crc_shift(be64_get(crc), 8 * next_bytes, CRC64_NVME_POLYNOMIAL, 64) ^ be64_get(next));
    }
}
