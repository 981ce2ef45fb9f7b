/* needle/field_sum.c: every flipped bit is detected with a padding of any length, and other paddings keep their meaning. */
#include "needle/field_sum.h"
#include "needle/field_variant.h"
#include "needle_test.h"

#define NOW_NS       1796059253727678173ull
#define RECORD_BYTES 128u

struct record {
    uint8_t version;
    uint8_t bytes[RECORD_BYTES];
    size_t data_at, trail_at, padding_at, end;
};

static struct needle file_of(uint32_t cookie)
{
    return (struct needle){.cookie = cookie,
                           .key = 0x0d,
                           .flags = NEEDLE_HAS_NAME | NEEDLE_HAS_MIME | NEEDLE_HAS_LAST_MODIFIED | NEEDLE_HAS_TTL,
                           .name = BYTES_LIT("h.txt"),
                           .mime = BYTES_LIT("text/plain"),
                           .last_modified_s = 0x6b0dad46,
                           .ttl = ttl_from_bytes((const uint8_t[]){3, 3}),
                           .append_at_ns = NOW_NS};
}

static struct record encode(uint8_t version, struct needle n, uint32_t data_bytes)
{
    static uint8_t trail[NEEDLE_TRAILER_MAX];
    struct record r = {.version = version};

    n.data_bytes = data_bytes;
    assert_int_equal(needle_body_bytes(version, &n, &n.body_bytes), 0);
    r.data_at = needle_encode_head(version, &n, r.bytes);
    r.trail_at = r.data_at + data_bytes;
    r.end = r.trail_at + needle_encode_trail(version, &n, trail);
    r.padding_at = r.end - needle_padding_bytes(version, n.body_bytes);
    memcpy(r.bytes + r.trail_at, trail, r.end - r.trail_at);
    return r;
}

static struct needle decode(const struct record *r)
{
    struct needle n;
    struct bytes data;

    assert_int_equal(needle_decode(r->version, bytes_of(r->bytes, r->end), &n, &data), 0);
    return n;
}

/* Any reader compares the size with the index entry, and the data with the checksum. */
static bool is_noticed(const struct record *r, const struct needle *written)
{
    struct needle n;
    struct bytes data;

    return needle_decode(r->version, bytes_of(r->bytes, r->end), &n, &data) != 0 || n.body_bytes != written->body_bytes ||
           n.data_bytes != written->data_bytes || n.sum_differs;
}

static void check_every_bit(struct record r)
{
    struct needle written = decode(&r);

    assert_true(written.stored_sum != 0 && !written.sum_differs && !written.surely_file);
    for (size_t bit = 0; bit < 8 * r.padding_at; bit++) {
        if (bit / 8 >= r.data_at && bit / 8 < r.trail_at)
            continue;
        r.bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        if (!is_noticed(&r, &written))
            fail_msg("bit %zu of a record of version %u with %zu bytes of padding", bit, r.version, r.end - r.padding_at);
        r.bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

/* The cookies are enough for sums that would begin with f1. */
static void every_flipped_bit_is_noticed(void **)
{
    for (uint8_t version = NEEDLE_V1; version <= NEEDLE_V3; version++)
        for (uint32_t data_bytes = 1; data_bytes <= NEEDLE_ALIGN; data_bytes++)
            for (uint32_t cookie = 1; cookie <= 300; cookie++)
                check_every_bit(encode(version, file_of(cookie), data_bytes));
}

static void marked_files_keep_their_padding(void **)
{
    for (uint32_t data_bytes = 0; data_bytes <= NEEDLE_ALIGN; data_bytes++) {
        struct record r = encode(NEEDLE_V3, file_of(data_bytes == 0 ? 7 : 0), data_bytes);
        struct needle n = decode(&r);

        assert_true(n.surely_file && n.stored_sum == 0 && !n.sum_differs);
    }
}

/* Earlier releases write zeros, and SeaweedFS the size and then zeros. */
static void older_paddings_have_no_sum(void **)
{
    for (size_t n = 1; n <= NEEDLE_ALIGN; n++) {
        assert_int_equal(field_sum_get(bytes_of("\0\0\0\0\0\0\0\0", n)), 0);
        assert_int_equal(field_sum_get(bytes_of("\x7f\xff\xff\xff\0\0\0\0", n)), 0);
    }
}

static void a_variant_has_the_sum_of_its_record(void **)
{
    for (uint8_t version = NEEDLE_V1; version <= NEEDLE_V3; version++)
        for (uint32_t data_bytes = 1; data_bytes <= NEEDLE_ALIGN; data_bytes++) {
            struct needle changed = file_of(0x9a3c0001);

            changed.key ^= 0x8000001200000001;
            changed.flags |= NEEDLE_COMPRESSED;
            changed.append_at_ns += 0x1234567890;
            struct record first = encode(version, file_of(7), data_bytes), second = encode(version, changed, data_bytes);
            struct needle n = decode(&first), other = decode(&second);

            assert_int_equal(field_variant_sum(version, &n, field_variant_of(&other)), other.stored_sum);
        }
}

static void a_renewed_padding_fits_the_changed_record(void **)
{
    struct record r = encode(NEEDLE_V3, file_of(7), 5), wanted = encode(NEEDLE_V3, file_of(6), 5);

    be32_put(r.bytes, 6);
    assert_true(decode(&r).sum_differs);
    needle_renew_padding(NEEDLE_V3, r.bytes, r.end);
    assert_memory_equal(r.bytes, wanted.bytes, r.end);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_flipped_bit_is_noticed),
        cmocka_unit_test(marked_files_keep_their_padding),
        cmocka_unit_test(older_paddings_have_no_sum),
        cmocka_unit_test(a_variant_has_the_sum_of_its_record),
        cmocka_unit_test(a_renewed_padding_fits_the_changed_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
