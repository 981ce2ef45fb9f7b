/* needle/s3_chunk.c: the checksums of blocks have the text that FORMAT.md describes, and nothing else is taken for them. */
#include "needle/s3_chunk.h"
#include "needle_test.h"

#define BLOCK ((size_t)S3_SUM_BLOCK_BYTES)

static char data[S3_SUMMED_BYTES_MAX + 1];
static char pairs[1024];

static struct bytes header_of(struct s3_block_sums *s, size_t bytes, size_t step)
{
    s3_block_sums_init(s);
    for (size_t at = 0; at < bytes; at += step)
        s3_block_sums_add(s, bytes_of(data + at, min_u64(step, bytes - at)));
    assert_int_equal(s->crc, crc32c(0, data, bytes));
    return s3_block_sums_header(s);
}

/* The needle as a volume server stores it. */
static struct needle chunk_of(size_t bytes, size_t step)
{
    struct s3_block_sums s;
    struct bytes line = header_of(&s, bytes, step);
    size_t start = strlen(S3_SUMS_LINE_START);
    struct needle n = {.data_bytes = (uint32_t)bytes,
                       .flags = NEEDLE_HAS_NAME | NEEDLE_HAS_MIME | NEEDLE_HAS_LAST_MODIFIED | NEEDLE_HAS_PAIRS,
                       .name = BYTES_LIT("3,01637037d6"),
                       .last_modified_s = S3_CHUNK_DATE_S};

    assert_true(line.n > start);
    snprintf(pairs, sizeof pairs, "{\"Dfs-Sums\":\"%.*s\"}", (int)(line.n - start - strlen("\r\n")), line.p + start);
    n.pairs = bytes_str(pairs);
    assert_int_equal(needle_body_bytes(NEEDLE_V3, &n, &n.body_bytes), 0);
    return n;
}

static void the_text_is_fixed(void **)
{
    static const char expected[] = "Seaweed-Dfs-Sums: C8Q7qtBywMSkA1KgIXBdh4FPBUM4vCBwqb3-BgWYT1\r\n";
    struct s3_block_sums s;

    memset(data, 0, 8 * BLOCK);
    assert_true(bytes_eq(header_of(&s, 8 * BLOCK, BLOCK), bytes_str(expected)));
}

static void each_sum_is_the_crc_up_to_the_end_of_its_block(void **)
{
    static const size_t lengths[] = {S3_SUMMED_BYTES_MIN, 8 * BLOCK, 8 * BLOCK + 1, S3_SUMMED_BYTES_MAX};
    static const size_t steps[] = {1000, BLOCK, sizeof data};
    uint64_t seed = test_seed();
    uint32_t ends[S3_SUMS_MAX];

    rnd_fill(&seed, data, sizeof data);
    for (size_t i = 0; i < ARRAY_LEN(lengths) * ARRAY_LEN(steps); i++) {
        struct needle n = chunk_of(lengths[i / ARRAY_LEN(steps)], steps[i % ARRAY_LEN(steps)]);
        uint32_t crc = 0;

        assert_true(s3_chunk_sums(NEEDLE_V3, &n, ends));
        for (size_t k = 0; (k + 1) * BLOCK < n.data_bytes; k++) {
            crc = crc32c(crc, data + k * BLOCK, BLOCK);
            assert_int_equal(ends[k], crc);
        }
    }
}

static void other_lengths_get_no_header(void **)
{
    static const size_t lengths[] = {0, S3_SUMMED_BYTES_MIN - 1, S3_SUMMED_BYTES_MAX + 1};
    struct s3_block_sums s;

    for (size_t i = 0; i < ARRAY_LEN(lengths); i++)
        assert_int_equal(header_of(&s, lengths[i], sizeof data).n, 0);
}

static void other_metadata_are_no_sums(void **)
{
    const size_t first_digit = strlen("{\"Dfs-Sums\":\"");
    const struct needle chunk = chunk_of(8 * BLOCK, BLOCK);
    struct needle n = chunk;
    uint32_t ends[S3_SUMS_MAX];

    n.pairs = BYTES_NONE; /* as from a stub */
    assert_true(s3_chunk_has_sums(NEEDLE_V3, &n));
    assert_false(s3_chunk_sums(NEEDLE_V3, &n, ends));
    n.body_bytes = n.data_bytes + 30;
    assert_false(s3_chunk_has_sums(NEEDLE_V3, &n));
    n = chunk;
    n.last_modified_s++;
    assert_false(s3_chunk_has_sums(NEEDLE_V3, &n));
    for (size_t i = 0; i < 3; i++) {
        n = chunk_of(8 * BLOCK, BLOCK);
        pairs[first_digit] = "\0=E"[i]; /* the last is a digit, but too high for 32 bits */
        assert_false(s3_chunk_sums(NEEDLE_V3, &n, ends));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_text_is_fixed),
        cmocka_unit_test(each_sum_is_the_crc_up_to_the_end_of_its_block),
        cmocka_unit_test(other_lengths_get_no_header),
        cmocka_unit_test(other_metadata_are_no_sums),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
