/* The stored formats of encryption, against values that another implementation has computed from their description; and the key
 * file. */
#include <sodium.h>
#include <stdlib.h>
#include "tests/unit/net/unit.h"

#include "gateway/s3/data/master_keys.h"
#include "needle/err.h"
#include "net/sys/rand.h"
#include "tests/support/tmpdir.h"

#define NONCE UINT64_C(0x0102030405060708)
#define SEVENS "0707070707070707070707070707070707070707070707070707070707070707"
#define EIGHTS "0808080808080808080808080808080808080808080808080808080808080808"

static struct s3_body_key key;
static char plain[3 * FRAME_BYTES], chunk[3 * FRAME_STORED_BYTES];

static int setup(void **)
{
    for (size_t i = 0; i < sizeof key.bytes; i++)
        key.bytes[i] = (uint8_t)i;
    for (size_t i = 0; i < sizeof plain; i++)
        plain[i] = (char)(i % 251);
    return rand_init();
}

static void encrypt_plain(uint32_t size)
{
    memcpy(chunk, plain, size);
    assert_int_equal(cipher_encrypt_chunk(&key, NONCE, chunk, size), 0);
}

static void assert_hex(const uint8_t *got, size_t n, const char *want)
{
    char text[2 * crypto_hash_sha256_BYTES + 1];

    assert_string_equal(sodium_bin2hex(text, sizeof text, got, n), want);
}

static void test_the_stored_form_of_a_chunk(void **)
{
    uint8_t hash[crypto_hash_sha256_BYTES];

    encrypt_plain(FRAME_BYTES + 100);
    crypto_hash_sha256(hash, (const uint8_t *)chunk, cipher_stored_bytes(FRAME_BYTES + 100));
    assert_hex(hash, sizeof hash, "6ac12ade7d63e3c33e91dd00bf699a63963e1a96da1131a691adc58d01d5e6f0");
}

static void test_frames_decrypt_one_by_one(void **)
{
    static const uint32_t sizes[] = {1, FRAME_BYTES - 1, FRAME_BYTES, FRAME_BYTES + 1, 3 * FRAME_BYTES};

    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        uint32_t at = 0;

        encrypt_plain(sizes[i]);
        for (uint32_t index = 0; index * FRAME_BYTES < sizes[i]; index++) {
            uint32_t n = cipher_frame_bytes(sizes[i], index);

            assert_int_equal(cipher_decrypt_frame(&key, NONCE, sizes[i], index, chunk + at), 0);
            assert_int_equal(memcmp(chunk + at, plain + (size_t)index * FRAME_BYTES, n - CIPHER_TAG_BYTES), 0);
            at += n;
        }
        assert_int_equal(at, cipher_stored_bytes(sizes[i]));
    }
}

static void test_a_frame_is_bound_to_its_place(void **)
{
    const uint32_t size = 2 * FRAME_BYTES;
    const struct { uint64_t nonce; uint32_t size, index, flipped; } cases[] = {
        {NONCE + 1, size, 0, FRAME_STORED_BYTES},
        {NONCE, FRAME_BYTES, 0, FRAME_STORED_BYTES},
        {NONCE, size, 1, FRAME_STORED_BYTES},
        {NONCE, size, 0, 17},
        {NONCE, size, 0, FRAME_STORED_BYTES - 1},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        encrypt_plain(size);
        chunk[cases[i].flipped] ^= 1; /* in the first cases, a byte of the next frame */
        assert_int_equal(cipher_decrypt_frame(&key, cases[i].nonce, cases[i].size, cases[i].index, chunk), DFS_ECORRUPT);
    }
}

static void test_wrapped_keys(void **)
{
    static const char stored[] = "090909090909090909090909090909092deca7f615449186e5dc05fb14ab4848"
                                 "e15fc13626e20c6f4ddb2595b0ae1502790466b3acc64f53939e8cd2ef388274";
    uint8_t wrapping[CIPHER_KEY_BYTES], wrapped[WRAPPED_KEY_BYTES], again[WRAPPED_KEY_BYTES];
    struct s3_body_key got = {0};

    memset(wrapping, 7, sizeof wrapping);
    assert_int_equal(sodium_hex2bin(wrapped, sizeof wrapped, stored, sizeof stored - 1, NULL, NULL, NULL), 0);
    assert_int_equal(cipher_unwrap_key(wrapping, bytes_of(wrapped, sizeof wrapped), &got), 0);
    assert_memory_equal(&got, &key, sizeof key);

    assert_int_equal(cipher_wrap_key(wrapping, &key, wrapped), 0);
    assert_int_equal(cipher_wrap_key(wrapping, &key, again), 0);
    assert_memory_not_equal(wrapped + CIPHER_SALT_BYTES, again + CIPHER_SALT_BYTES, CIPHER_KEY_BYTES);
    assert_int_equal(cipher_unwrap_key(wrapping, bytes_of(again, sizeof again), &got), 0);
    assert_int_equal(cipher_unwrap_key(wrapping, bytes_of(again, sizeof again - 1), &got), DFS_ECORRUPT);
    wrapping[31]++;
    assert_int_equal(cipher_unwrap_key(wrapping, bytes_of(again, sizeof again), &got), DFS_ECORRUPT);
}

static int read_key_file(struct master_keys *keys, const char *text)
{
    char *directory = tmpdir_new("s3-keys"), *path = tmpdir_path(directory, "keys");
    FILE *file = fopen(path, "w");

    assert_non_null(file);
    fputs(text, file);
    assert_int_equal(fclose(file), 0);

    int rc = master_keys_read(keys, path);
    free(path);
    tmpdir_free(directory);
    return rc;
}

static void test_the_key_file(void **)
{
    static const char *const wrong[] = {"", "# nothing\n", "0707\n", SEVENS "07\n", SEVENS "\nx" EIGHTS, SEVENS " # new\n"};
    struct master_keys keys = {0};

    assert_int_equal(read_key_file(&keys, "# the new key\r\n" EIGHTS "\r\n\n " SEVENS), 0);
    assert_int_equal(keys.count, 2);
    assert_hex(keys.keys[0].bytes, CIPHER_KEY_BYTES, EIGHTS);
    assert_hex(keys.keys[1].id, MASTER_KEY_ID_BYTES, "058b6fb07f70ea67");
    assert_ptr_equal(master_keys_find(&keys, bytes_of(keys.keys[1].id, MASTER_KEY_ID_BYTES)), &keys.keys[1]);
    assert_null(master_keys_find(&keys, BYTES_NONE));
    master_keys_release(&keys);
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        assert_int_equal(read_key_file(&keys, wrong[i]), DFS_EINVAL);
        master_keys_release(&keys);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_stored_form_of_a_chunk),
        cmocka_unit_test(test_frames_decrypt_one_by_one),
        cmocka_unit_test(test_a_frame_is_bound_to_its_place),
        cmocka_unit_test(test_wrapped_keys),
        cmocka_unit_test(test_the_key_file),
    };
    return cmocka_run_group_tests(tests, setup, NULL);
}
