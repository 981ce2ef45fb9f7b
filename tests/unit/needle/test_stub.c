/* needle/erasure/stub.c: making, encoding and decoding stubs. */
#include "needle_test.h"

#include "needle/erasure/stub.h"

#define SET_ID   0x1122334455667788u
#define DATA_MAX 1000u

static uint8_t texts[NEEDLE_TRAILER_MAX], data[DATA_MAX], record[DATA_MAX + 20 + NEEDLE_TRAILER_MAX + 8];
static struct stub_builder builder;

static int build(uint64_t *seed, uint32_t body_bytes, size_t n, struct stub *out)
{
    stub_builder_begin(&builder, body_bytes);
    for (size_t at = 0, piece; at < n; at += piece) {
        piece = min_u64(n - at, 1 + rnd_below(seed, rnd_below(seed, 2) == 0 ? 9 : n));
        stub_builder_add(&builder, bytes_of(record + at, piece));
    }
    return stub_builder_end(&builder, 4096, out);
}

static void test_random_records_in_random_pieces(void **)
{
    uint64_t seed = test_seed();

    rnd_fill(&seed, data, sizeof data);
    for (int round = 0; round < 1000; round++) {
        struct needle n = random_needle(&seed, NEEDLE_V3, texts), got;
        struct bytes content = bytes_of(data, rnd_below(&seed, DATA_MAX));
        uint8_t encoded[STUB_BYTES];
        struct stub made, s;
        size_t bytes;
        bool whole;

        seal_needle(NEEDLE_V3, &n, content);
        if (round % 2 == 0)
            n.checksum = crc32c_mask(n.checksum);
        bytes = put_record(NEEDLE_V3, &n, content, record);
        whole = bytes <= 256 || (n.flags & NEEDLE_CHUNK_MANIFEST) != 0;
        assert_int_equal(build(&seed, n.body_bytes, bytes, &made), whole ? DFS_EUNSUPPORTED : 0);
        if (whole)
            continue;
        stub_encode(&made, SET_ID, encoded);
        assert_int_equal(stub_decode(encoded, SET_ID, &s), 0);
        got = stub_needle(&s);
        assert_true(got.key == n.key && got.cookie == n.cookie && got.body_bytes == n.body_bytes && got.flags == n.flags);
        assert_true(got.data_bytes == n.data_bytes && got.checksum == n.checksum && got.append_at_ns == n.append_at_ns);
        assert_true(got.last_modified_s == n.last_modified_s && ttl_to_u32(got.ttl) == ttl_to_u32(n.ttl));
        assert_int_equal(s.content_offset, 4096);
        assert_int_equal(stub_data_crc(&s), crc32c(0, content.p, content.n));
        assert_true(stub_matches_record(&s, bytes_of(record, bytes)));
        record[rnd_below(&seed, bytes)] ^= 1;
        assert_false(stub_matches_record(&s, bytes_of(record, bytes)));
    }
}

static size_t put_plain_record(struct needle *n)
{
    *n = (struct needle){.cookie = 0xa1a2a3a4, .key = 5, .append_at_ns = 6, .last_modified_s = 0x0708090a0b, .ttl = {2, 3}};
    n->flags = NEEDLE_HAS_LAST_MODIFIED | NEEDLE_HAS_TTL;
    memset(data, 'x', 300);
    seal_needle(NEEDLE_V3, n, bytes_of(data, 300));
    return put_record(NEEDLE_V3, n, bytes_of(data, 300), record);
}

static void test_corrupt_records(void **)
{
    uint64_t seed = test_seed();
    struct needle n;
    size_t bytes = put_plain_record(&n);
    struct stub s;

    assert_int_equal(build(&seed, n.body_bytes, bytes - 1, &s), DFS_ECORRUPT);
    assert_int_equal(build(&seed, n.body_bytes, bytes + 1, &s), DFS_ECORRUPT);
    assert_int_equal(build(&seed, n.body_bytes + 1, bytes, &s), DFS_ECORRUPT);
    for (size_t at = 12; at < 20 + 300; at++) {
        record[at] ^= 0x10;
        assert_int_equal(build(&seed, n.body_bytes, bytes, &s), DFS_ECORRUPT);
        record[at] ^= 0x10;
    }
}

static void test_layout_and_corrupt_stubs(void **)
{
    uint8_t b[STUB_BYTES], expected[STUB_BYTES + 4];
    uint64_t seed = test_seed();
    struct needle n;
    size_t bytes = put_plain_record(&n);
    struct stub s, got, bad[4];

    assert_int_equal(build(&seed, n.body_bytes, bytes, &s), 0);
    stub_encode(&s, SET_ID, b);
    from_hex("a1a2a3a4 0000000000000005 00000138 0000012c 00000000 0000000000000006 18 0708090a0b 0203 0000000000001000 00000000"
             "1122334455667788",
             expected, sizeof expected);
    be32_put(expected + 20, n.checksum);
    be32_put(expected + 48, crc32c(0, record, bytes));
    be32_put(expected + 52, crc32c(0, expected, sizeof expected));
    assert_memory_equal(b, expected, STUB_BYTES);

    assert_int_equal(stub_decode(b, SET_ID + 1, &got), DFS_ECORRUPT);
    for (size_t bit = 0; bit < 8 * sizeof b; bit++) {
        b[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_int_equal(stub_decode(b, SET_ID, &got), DFS_ECORRUPT);
        b[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    bad[0] = bad[1] = bad[2] = bad[3] = s;
    bad[0].data_bytes = s.body_bytes;
    bad[1].body_bytes = UINT32_MAX;
    bad[2].content_offset = UINT64_MAX - 7;
    bad[3].flags |= NEEDLE_CHUNK_MANIFEST;
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        stub_encode(&bad[i], SET_ID, b);
        assert_int_equal(stub_decode(b, SET_ID, &got), DFS_ECORRUPT);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_records_in_random_pieces),
        cmocka_unit_test(test_corrupt_records),
        cmocka_unit_test(test_layout_and_corrupt_stubs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
