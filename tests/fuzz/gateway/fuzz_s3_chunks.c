/* Any bytes as an aws-chunked body, after a byte of options and one for the announced length.  The content and the verdict do not
 * depend on how the body is cut into pieces, or on how much the receiver takes at a time. */
#include <stddef.h>
#include <stdint.h>

#include "gateway/s3/auth/aws_chunked.h"
#include "needle/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct receiver {
    size_t most;
    struct text_buffer content;
};

static size_t take(void *arg, struct bytes content)
{
    struct receiver *r = arg;
    CHECK(content.n > 0);
    content.n = min_u64(content.n, r->most);
    text_append(&r->content, content);
    return content.n;
}

static enum s3_error decode(const uint8_t *data, size_t size, size_t step, struct receiver *r)
{
    struct sigv4_signer signer = {.scope = BYTES_LIT("20130524/us-east-1/s3/aws4_request"), .time = "20130524T000000Z",
                                  .signature = SIGV4_EMPTY_SHA256};
    struct aws_chunked c = {.signer = data[0] & 1 ? &signer : NULL, .has_trailers = (data[0] & 2) != 0,
                            .trailer_names = BYTES_LIT("x-amz-checksum-crc32"), .unannounced = data[1]};
    enum s3_error error = S3_OK;
    CHECK(sigv4_derive_key(&signer.key, BYTES_LIT("secret"), signer.scope) == 0);
    for (size_t at = 2, used = 0; at < size && error == S3_OK; at += used) {
        error = aws_chunked_feed(&c, bytes_of(data + at, min_u64(size - at, step)), &used, take, r).error;
        CHECK(used > 0 && used <= size - at);
    }
    if (error == S3_OK && (error = aws_chunked_end(&c).error) == S3_OK)
        CHECK(r->content.len == data[1] && c.has_trailers == (aws_chunked_trailer(&c, c.trailer_names).p != NULL));
    CHECK(r->content.len <= data[1]);
    return error;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct receiver whole = {.most = SIZE_MAX}, pieces = {.most = 1 + size % 5};
    if (size < 2)
        return 0;
    CHECK(decode(data, size, SIZE_MAX, &whole) == decode(data, size, 1 + size % 17, &pieces));
    CHECK(bytes_eq(bytes_of(whole.content.data, whole.content.len), bytes_of(pieces.content.data, pieces.content.len)));
    text_release(&whole.content);
    text_release(&pieces.content);
    return 0;
}
