/* needle/erasure/manifest.c: geometry, the manifest, and the names of shard files. */
#include "needle_test.h"

#include "needle/erasure/manifest.h"

#define BLOCK ((uint64_t)SHARD_BLOCK_BYTES)

static const struct erasure_code code = {4, 2};

static void test_geometry(void **)
{
    struct shard_geometry g;
    struct shard_extent x;

    assert_int_equal(shard_geometry_make(code, 0, 0, &g), 0);
    assert_int_equal(g.shard_bytes, BLOCK);
    assert_int_equal(shard_geometry_make(code, 4 * BLOCK - 56, 1, &g), 0);
    assert_int_equal(g.shard_bytes, BLOCK);
    assert_int_equal(shard_geometry_make(code, 4 * BLOCK - 48, 1, &g), 0);
    assert_int_equal(g.shard_bytes, 2 * BLOCK);
    assert_int_equal(shard_file_bytes(&g), 2 * BLOCK + 6 * 2 * 4 + SHARD_FOOTER_BYTES);
    assert_int_equal(shard_block_crc_pos(&g, 3, 1), 2 * BLOCK + 28);

    assert_int_equal(shard_locate(&g, 4 * BLOCK - 10, 30, &x), 0);
    assert_true(x.shard == 1 && x.offset == 2 * BLOCK - 10 && x.bytes == 10);
    assert_int_equal(shard_locate(&g, 8 * BLOCK - 1, 1, &x), 0);
    assert_int_equal(shard_locate(&g, 8 * BLOCK - 1, 2, &x), DFS_EINVAL);
    assert_int_equal(shard_locate(&g, 8, UINT64_MAX, &x), DFS_EINVAL);
    assert_int_equal(shard_locate(&g, 8, 0, &x), DFS_EINVAL);

    assert_int_equal(shard_geometry_make((struct erasure_code){0}, 0, 0, &g), DFS_EINVAL);
    assert_int_equal(shard_geometry_make(code, 1001, 1, &g), DFS_EINVAL);
    assert_int_equal(shard_geometry_make(code, 1000, 0, &g), DFS_EINVAL);
    assert_int_equal(shard_geometry_make(code, 1000, UINT64_MAX / 56 + 1, &g), DFS_EINVAL);
    assert_int_equal(shard_geometry_make(code, SHARD_CONTENT_MAX, 1, &g), DFS_ETOOBIG);
    assert_int_equal(shard_geometry_make(code, UINT64_MAX - 7, 1, &g), DFS_ETOOBIG);
}

/* Makes the manifest of shard 5, and returns its length. */
static size_t make(struct shard_manifest *m, uint8_t *out)
{
    *m = (struct shard_manifest){"01234567-89ab-cdef-0123-456789abcdef", 0x1122334455667788, 7, "photos", .ttl = {3, 4}};
    assert_int_equal(shard_geometry_make(code, 5 * BLOCK, 9, &m->geometry), 0);
    assert_int_equal(shard_manifest_alloc_table(m), 0);
    for (unsigned i = 0; i < 12; i++)
        shard_manifest_set_block_crc(m, i / 2, i % 2, 100 + i);
    shard_manifest_seal(m);
    shard_manifest_encode(m, 5, out);
    return shard_manifest_bytes(&m->geometry);
}

static void test_layout_and_round_trip(void **)
{
    struct shard_manifest m, got;
    uint8_t b[512], expected[40];
    size_t n = make(&m, b);

    from_hex("6466737368617264 01 04 02 05 00000007 1122334455667788 0000000000050000 0000000000000009", expected, sizeof expected);
    assert_int_equal(n, 48 + 336);
    assert_memory_equal(b + 48, expected, sizeof expected);
    assert_memory_equal(b + 48 + 74, "ef\3\4photos", 11);
    assert_int_equal(be32_get(b + 48 + 328), crc32c(0, b, 48));
    assert_int_equal(be32_get(b + 48 + 332), crc32c(0, b + 48, 332));

    assert_int_equal(shard_manifest_decode(bytes_of(b, n), &got), 0);
    assert_true(got.shard == 5 && shard_manifest_same_set(&m, &got));
    assert_int_equal(shard_manifest_block_crc(&got, 3, 1), 107);
    shard_manifest_set_block_crc(&got, 0, 0, 1);
    shard_manifest_seal(&got);
    assert_false(shard_manifest_same_set(&m, &got));
    shard_manifest_release(&got);
    shard_manifest_release(&m);
}

static void test_every_flipped_bit_and_truncation(void **)
{
    struct shard_manifest m, got;
    uint8_t b[512];
    size_t n = make(&m, b);

    for (size_t bit = 0; bit < 8 * n; bit++) {
        b[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_int_equal(shard_manifest_decode(bytes_of(b, n), &got), DFS_ECORRUPT);
        assert_int_equal(shard_manifest_decode_footer(bytes_of(b, n), &got), bit / 8 < n - SHARD_FOOTER_BYTES ? 0 : DFS_ECORRUPT);
        b[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    for (size_t cut = 1; cut <= n; cut++) {
        assert_int_not_equal(shard_manifest_decode(bytes_of(b, n - cut), &got), 0);
        assert_int_not_equal(shard_manifest_decode(bytes_of(b + cut, n - cut), &got), 0);
    }
    shard_manifest_release(&m);
}

static void test_invalid_fields_with_a_correct_crc(void **)
{
    static const struct {
        unsigned at;
        uint8_t value;
        int rc;
    } rows[] = {{8, 2, DFS_EVERSION},     {9, 0, DFS_ECORRUPT},    {10, 21, DFS_ECORRUPT},   {11, 6, DFS_ECORRUPT},
                {24, 1, DFS_ECORRUPT},    {32, 1, DFS_ECORRUPT},   {40, '\n', DFS_ECORRUPT}, {79, '/', DFS_ECORRUPT},
                {79, 0x1b, DFS_ECORRUPT}, {327, 'x', DFS_ECORRUPT}};

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct shard_manifest m, got;
        uint8_t b[512], *footer = b + make(&m, b) - SHARD_FOOTER_BYTES;

        footer[rows[i].at] = rows[i].value;
        be32_put(footer + 332, crc32c(0, footer, 332));
        assert_int_equal(shard_manifest_decode_footer(bytes_of(footer, SHARD_FOOTER_BYTES), &got), rows[i].rc);
        shard_manifest_release(&m);
    }
}

static void test_names(void **)
{
    static const char *const bad[] = {"",
                                      "4d2.03",
                                      "00000000000004D2.03",
                                      "00000000000004d2.24",
                                      "00000000000004d2.3x",
                                      "00000000000004d2/03",
                                      "0000000000000000.03",
                                      "00000000000004d2.03.tmp"};
    char name[SHARD_NAME_MAX];
    unsigned shard;
    uint64_t id;

    assert_string_equal(shard_name_format(1234, 3, name), "00000000000004d2.03");
    assert_int_equal(shard_name_parse(bytes_str(shard_name_format(UINT64_MAX, 23, name)), &id, &shard), 0);
    assert_true(id == UINT64_MAX && shard == 23);
    assert_string_equal(shard_set_id_format(1234, name), "00000000000004d2");
    assert_true(shard_set_id_parse(bytes_str(name), &id) == 0 && id == 1234);
    for (size_t i = 0; i < ARRAY_LEN(bad); i++)
        assert_int_equal(shard_name_parse(bytes_str(bad[i]), &id, &shard), DFS_EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_geometry),
        cmocka_unit_test(test_layout_and_round_trip),
        cmocka_unit_test(test_every_flipped_bit_and_truncation),
        cmocka_unit_test(test_invalid_fields_with_a_correct_crc),
        cmocka_unit_test(test_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
