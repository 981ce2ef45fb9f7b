/* The checksums of S3 against known values, in pieces, combined, and as text; and MD5 in lanes against plain MD5. */
#include "tests/unit/net/unit.h"

#include "gateway/s3/base/checksum.h"
#include "gateway/s3/base/crc64.h"
#include "gateway/s3/data/md5_lanes.h"
#include "needle/err.h"
#include "net/sys/rand.h"

static char noise[20000];

static int fill_noise(void **)
{
    for (size_t i = 0; i < sizeof noise; i++)
        noise[i] = (char)rand_mix64(i);
    return 0;
}

static void test_known_values(void **)
{
    static const char *const of_digits[][2] = {
        {"crc32", "y/Q5Jg=="},
        {"crc32c", "4waSgw=="},
        {"crc64nvme", "rosUhgp5mIg="},
        {"sha1", "98O8HYCOBHMq32eZZczDTKeuNEE="},
        {"sha256", "FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU="},
        {"sha512", "2eZ2LdHI6vbWGzxhkvxAjU1tXxF20MKRabwk5xw/J0rSf81YEbMT1oH35V7ALXPUmclUVba1u1A6z1dPuo/+hQ=="},
        {"md5", "JfnnlDI7RTiF9RgfG2JNCw=="},
        {"xxhash64", "jLhB20DmroM="},
        {"xxhash3", "ctyxi2ehff8="},
        {"xxhash128", "MxGUd+3l3NXpcWQnaB1YYA=="},
    };
    assert_int_equal(ARRAY_LEN(of_digits), CHECKSUM_KINDS - 1);
    for (size_t i = 0; i < ARRAY_LEN(of_digits); i++) {
        uint8_t value[CHECKSUM_BYTES_MAX], parsed[CHECKSUM_BYTES_MAX];
        char text[CHECKSUM_TEXT_MAX];
        S3__Checksum c = S3__CHECKSUM__INIT;
        uint32_t parts;

        c.kind = checksum_named(bytes_str(of_digits[i][0]));
        c.value = (ProtobufCBinaryData){checksum_type(c.kind)->bytes, value};
        assert_int_equal(checksum_of(c.kind, BYTES_LIT("123456789"), value), 0);
        assert_string_equal(checksum_format(&c, 3, text), of_digits[i][1]);
        c.composite = true;
        assert_int_equal(checksum_parse(c.kind, bytes_str(checksum_format(&c, 10000, text)), parsed, &parts), 0);
        assert_int_equal(parts, 10000);
        assert_memory_equal(parsed, value, c.value.len);
    }
}

static void test_malformed_text(void **)
{
    static const char *const texts[] = {"", "bad", "y/Q5Jg", "y/Q5Jg== ", "y/Q5", "rosUhgp5mIg=", "y/Q5Jg==-", "y/Q5Jg==-0",
                                        "y/Q5Jg==-10001", "y/Q5Jg==-1-1", "-1"};
    uint8_t value[CHECKSUM_BYTES_MAX];
    uint32_t parts;

    for (size_t i = 0; i < ARRAY_LEN(texts); i++)
        assert_int_equal(checksum_parse(S3__CHECKSUM_KIND__CRC32, bytes_str(texts[i]), value, &parts), DFS_EINVAL);
    assert_int_equal(checksum_parse(S3__CHECKSUM_KIND__CRC32, BYTES_LIT("y/Q5Jg==-2"), value, NULL), DFS_EINVAL);
    assert_int_equal(checksum_named(BYTES_LIT("crc16")), S3__CHECKSUM_KIND__NO_CHECKSUM);
    assert_null(checksum_type((S3__ChecksumKind)CHECKSUM_KINDS));
    assert_int_equal(checksum_of((S3__ChecksumKind)CHECKSUM_KINDS, BYTES_NONE, value), DFS_EINVAL);
}

static void test_pieces_and_combination(void **)
{
    static const size_t cuts[] = {0, 1, 127, 128, 4097, sizeof noise};

    for (S3__ChecksumKind kind = 1; kind < CHECKSUM_KINDS; kind++) {
        for (size_t i = 0; i < ARRAY_LEN(cuts); i++) {
            struct bytes front = bytes_of(noise, cuts[i]), back = bytes_of(noise + cuts[i], sizeof noise - cuts[i]);
            uint8_t whole[CHECKSUM_BYTES_MAX], value[CHECKSUM_BYTES_MAX], next[CHECKSUM_BYTES_MAX];
            struct checksum_state s;

            assert_int_equal(checksum_of(kind, bytes_of(noise, sizeof noise), whole), 0);
            assert_int_equal(checksum_init(&s, kind), 0);
            checksum_update(&s, front);
            checksum_update(&s, back);
            checksum_final(&s, value);
            assert_memory_equal(value, whole, checksum_type(kind)->bytes);
            if (!checksum_type(kind)->is_crc)
                continue;
            assert_int_equal(checksum_of(kind, front, value), 0);
            assert_int_equal(checksum_of(kind, back, next), 0);
            checksum_combine(kind, value, next, back.n);
            assert_memory_equal(value, whole, checksum_type(kind)->bytes);
        }
    }
}

static void test_crc64_agrees_with_its_tables(void **)
{
    static const char zeros[4096];

    assert_int_equal(crc64_nvme(0, bytes_of(zeros, sizeof zeros)), UINT64_C(0x6482d367eb22b64e)); /* from the NVMe specification */
    for (size_t n = 0; n < 700; n++) {
        struct bytes in = bytes_of(noise + n % 17, n);

        assert_int_equal(crc64_nvme(rand_mix64(n), in), crc64_nvme_portable(rand_mix64(n), in));
    }
}

/* Each stream has its own content, and its own position inside a block. */
static void test_md5_lanes(void **)
{
    static const size_t lengths[] = {0, 63, 127, 128, 129, 192, 5000};

    for (uint32_t count = 1; count <= MD5_LANES; count++) {
        struct md5 together[MD5_LANES], alone[MD5_LANES], *states[MD5_LANES];
        const char *in[MD5_LANES];

        for (size_t i = 0; i < count; i++) {
            md5_init(&alone[i]);
            md5_update(&alone[i], bytes_of(noise, 9 * i));
            alone[i].state.Nl |= 0xfffff000; /* the count of bits will carry into its upper half */
            together[i] = alone[i];
            states[i] = &together[i];
            in[i] = noise + 1001 * i;
        }
        for (size_t k = 0; k < ARRAY_LEN(lengths); k++) {
            md5_update_lanes(states, in, count, lengths[k]);
            for (uint32_t i = 0; i < count; i++)
                md5_update(&alone[i], bytes_of(in[i], lengths[k]));
        }
        for (uint32_t i = 0; i < count; i++) {
            uint8_t got[MD5_BYTES], want[MD5_BYTES];

            md5_final(&together[i], got);
            md5_final(&alone[i], want);
            assert_memory_equal(got, want, MD5_BYTES);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_known_values),
        cmocka_unit_test(test_malformed_text),
        cmocka_unit_test(test_pieces_and_combination),
        cmocka_unit_test(test_crc64_agrees_with_its_tables),
        cmocka_unit_test(test_md5_lanes),
    };
    return cmocka_run_group_tests(tests, fill_noise, NULL);
}
