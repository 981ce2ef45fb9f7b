/* Computes the checksums of a chunk's blocks, and converts them to and from text. */
#include "needle/s3_chunk.h"

#include <string.h>

#include "needle/crc.h"
#include "needle/fid.h"
#include "needle/hole.h"

#define PAIRS_START        "{\"" S3_SUMS_KEY "\":\""
#define PAIRS_END          "\"}"
#define DIGIT_BITS         6u
/* The data's length, the flags, the file id as the name, an empty type, the date, a TTL, and the length of the pairs. */
#define OTHER_FIELDS_BYTES (4u + 1u + 1u + FID_TEXT_MAX + 1u + 5u + 2u + 2u)

static_assert(OTHER_FIELDS_BYTES + sizeof PAIRS_START PAIRS_END + (size_t)S3_SUMS_MAX * S3_SUM_DIGITS <= NEEDLE_HOLE_KEPT_BYTES,
              "a dead chunk can be punched");

/* No JSON writer escapes any of these. */
static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/* Returns 0 if data of that length have no checksums. */
static size_t sum_count(uint64_t data_bytes)
{
    if (data_bytes < S3_SUMMED_BYTES_MIN || data_bytes > S3_SUMMED_BYTES_MAX)
        return 0;
    return (size_t)((data_bytes - 1) / S3_SUM_BLOCK_BYTES);
}

/* ---- writing ---- */

static char *place_of_sum(struct s3_block_sums *s, size_t index)
{
    return s->line + strlen(S3_SUMS_LINE_START) + index * S3_SUM_DIGITS;
}

static void put_sum(char *text, uint32_t sum)
{
    for (size_t i = S3_SUM_DIGITS; i > 0; i--) {
        text[i - 1] = digits[sum % (1u << DIGIT_BITS)];
        sum >>= DIGIT_BITS;
    }
}

void s3_block_sums_init(struct s3_block_sums *s)
{
    s->crc = 0;
    s->bytes = 0;
}

/* A block's checksum is noted only when another block follows. */
void s3_block_sums_add(struct s3_block_sums *s, struct bytes data)
{
    while (data.n > 0) {
        uint64_t blocks = s->bytes / S3_SUM_BLOCK_BYTES, in_block = s->bytes % S3_SUM_BLOCK_BYTES;
        size_t n = (size_t)min_u64(data.n, S3_SUM_BLOCK_BYTES - in_block);

        if (in_block == 0 && blocks > 0 && blocks <= S3_SUMS_MAX)
            put_sum(place_of_sum(s, (size_t)blocks - 1), s->crc);
        s->crc = crc32c(s->crc, data.p, n);
        s->bytes += n;
        data = bytes_of(data.p + n, data.n - n);
    }
}

struct bytes s3_block_sums_header(struct s3_block_sums *s)
{
    size_t count = sum_count(s->bytes);

    if (count == 0)
        return BYTES_NONE;
    memcpy(s->line, S3_SUMS_LINE_START, sizeof S3_SUMS_LINE_START - 1);
    memcpy(place_of_sum(s, count), "\r\n", sizeof "\r\n");
    return bytes_str(s->line);
}

/* ---- reading ---- */

static size_t pairs_bytes(size_t count)
{
    return strlen(PAIRS_START PAIRS_END) + count * S3_SUM_DIGITS;
}

bool s3_chunk_has_sums(uint8_t version, const struct needle *n)
{
    size_t count = sum_count(n->data_bytes);

    if (n->last_modified_s != S3_CHUNK_DATE_S || (n->flags & NEEDLE_HAS_PAIRS) == 0 || count == 0)
        return false;
    struct needle shortest = {.data_bytes = n->data_bytes, .flags = n->flags, .pairs.n = pairs_bytes(count)};
    uint32_t body_bytes;

    return needle_body_bytes(version, &shortest, &body_bytes) == 0 && body_bytes <= n->body_bytes;
}

static bool get_sum(const char *text, uint32_t *out)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < S3_SUM_DIGITS; i++) {
        const char *digit = memchr(digits, text[i], strlen(digits));

        if (digit == NULL)
            return false;
        sum = sum << DIGIT_BITS | (uint64_t)(digit - digits);
    }
    *out = (uint32_t)sum;
    return sum <= UINT32_MAX;
}

bool s3_chunk_sums(uint8_t version, const struct needle *n, uint32_t ends[S3_SUMS_MAX])
{
    size_t count = sum_count(n->data_bytes);

    if (!s3_chunk_has_sums(version, n) || n->pairs.n != pairs_bytes(count))
        return false;
    if (memcmp(n->pairs.p, PAIRS_START, strlen(PAIRS_START)) != 0)
        return false;
    for (size_t i = 0; i < count; i++)
        if (!get_sum(n->pairs.p + strlen(PAIRS_START) + i * S3_SUM_DIGITS, &ends[i]))
            return false;
    return true;
}
