/* The checksums of S3.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_CHECKSUM_H
#define DFS_GATEWAY_S3_BASE_CHECKSUM_H

#include <openssl/sha.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "net/md5.h"
#include "net/pb/s3.pb-c.h"

#define CHECKSUM_KINDS 11u /* with NO_CHECKSUM */
#define CHECKSUM_BYTES_MAX 64u
#define CHECKSUM_TEXT_MAX 96u /* base64, "-10000" and a NUL */

struct checksum_type {
    const char *name;    /* "CRC32C" */
    const char *header;  /* "x-amz-checksum-crc32c" */
    const char *element; /* "ChecksumCRC32C" */
    uint32_t bytes;
    bool is_crc;         /* checksum_combine() works */
};

/* NULL for NO_CHECKSUM and for a kind that this release does not know. */
const struct checksum_type *checksum_type(S3__ChecksumKind kind);
/* By its name, in any case; NO_CHECKSUM if there is no such kind. */
S3__ChecksumKind checksum_named(struct bytes name);
/* Decodes base64 of the kind's length.  A suffix "-N" is allowed if `parts` is not NULL, which gets N or 0.  DFS_EINVAL. */
int checksum_parse(S3__ChecksumKind kind, struct bytes text, uint8_t out[CHECKSUM_BYTES_MAX], uint32_t *parts);
/* Base64, followed by "-parts" if the checksum is composite and `parts` is not 0.  Returns out. */
const char *checksum_format(const S3__Checksum *c, uint32_t parts, char out[CHECKSUM_TEXT_MAX]);

/* A checksum of content that arrives in pieces.  One of NO_CHECKSUM, such as a zeroed one, ignores its input. */
struct checksum_state {
    S3__ChecksumKind kind;
    union {
        uint64_t crc;
        struct md5 md5;
        SHA_CTX sha1;
        SHA256_CTX sha256;
        SHA512_CTX sha512;
        struct XXH64_state_s *xxh64;
        struct XXH3_state_s *xxh3;
    };
};

/* DFS_EINVAL for an unknown kind, DFS_ENOMEM.  After an error there is nothing to release. */
int checksum_init(struct checksum_state *s, S3__ChecksumKind kind);
void checksum_update(struct checksum_state *s, struct bytes in);
/* Writes the value, in big endian, and releases the state. */
void checksum_final(struct checksum_state *s, uint8_t out[CHECKSUM_BYTES_MAX]);
/* Leaves a state of NO_CHECKSUM. */
void checksum_release(struct checksum_state *s);

/* The checksum of some bytes.  DFS_ENOMEM. */
int checksum_of(S3__ChecksumKind kind, struct bytes in, uint8_t out[CHECKSUM_BYTES_MAX]);
/* Turns `crc`, that of some content, into that of the content followed by `next_bytes` bytes whose CRC is `next`. */
void checksum_combine(S3__ChecksumKind kind, uint8_t *crc, const uint8_t *next, uint64_t next_bytes);

#endif
