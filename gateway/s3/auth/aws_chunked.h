/* Decodes the aws-chunked framing of a body, fed in any pieces, and verifies its signatures.  Content is not copied.  Pure.
 *
 *     SIZE[;chunk-signature=HEX] CRLF content CRLF ... 0[;chunk-signature=HEX] CRLF [name:value CRLF ...] CRLF */
#ifndef DFS_GATEWAY_S3_AUTH_AWS_CHUNKED_H
#define DFS_GATEWAY_S3_AUTH_AWS_CHUNKED_H

#include "gateway/s3/auth/verdict.h"
#include "net/auth/sigv4.h"

#define AWS_CHUNKED_TEXT_MAX 2048u /* of a chunk's first line, and of all trailers together */

struct aws_chunked {
    /* The caller sets these and zeroes the rest. */
    struct sigv4_signer *signer; /* has just signed the request; NULL if the chunks are not signed */
    struct bytes trailer_names;  /* the value of x-amz-trailer */
    bool has_trailers;
    uint64_t unannounced;        /* content bytes that no chunk has announced yet: at first, x-amz-decoded-content-length */

    enum { AWS_CHUNK_SIZE, AWS_CHUNK_CONTENT, AWS_CHUNK_END, AWS_CHUNK_TRAILERS } state;
    uint64_t left; /* of the current chunk */
    SHA256_CTX hash;
    char signature[SIGV4_HEX_BYTES];
    size_t text_bytes;
    char text[AWS_CHUNKED_TEXT_MAX];
};

/* Decodes `in`, and passes content to take().  Stops when that takes less than all, and *used is then less than in.n.  A chunk is
 * passed on before its signature is verified.  After an error, nothing more may be fed. */
struct verdict aws_chunked_feed(struct aws_chunked *c, struct bytes in, size_t *used, take_fn *take, void *arg);
/* The body has ended.  Checks its length, that it has exactly the announced trailers, and their signature. */
struct verdict aws_chunked_end(struct aws_chunked *c);
/* After that: a trailer by its name, in any case; p == NULL if there is none.  Valid as long as c. */
struct bytes aws_chunked_trailer(const struct aws_chunked *c, struct bytes name);

#endif
