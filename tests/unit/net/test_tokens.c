/* Tests tokens: their encoding, their lifetime, and the files for which they are valid. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sodium.h>

#include "needle/check.h"
#include "net/auth/hmac.h"
#include "net/auth/tokens.h"

#define SECRET "sixteen bytes or more"
#define EXPIRES_S 1800000000u
/* Made by Python's hmac and base64. */
#define KNOWN "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJmaWQiOiIzLDAxNjM3MDM3ZDYiLCJleHAiOjE4MDAwMDAwMDB9." \
              "s20ZwamQ0XTCNRX53pgn9H1bcgrRxvejSgA8x8Et2XY"

static enum jwt_verdict verdict_of(struct bytes token, uint64_t now_s)
{
    struct jwt_claims claims;
    struct hmac_key key;

    hmac_key_init(&key, BYTES_LIT(SECRET));
    return jwt_verify(&key, 1, token, now_s, &claims);
}

static void the_mac_is_that_of_libsodium(void **)
{
    uint8_t bytes[300], ours[HMAC_BYTES], theirs[HMAC_BYTES], seed[randombytes_SEEDBYTES] = {0};
    crypto_auth_hmacsha256_state keyed;
    struct hmac_key key;

    assert_int_not_equal(sodium_init(), -1);
    for (size_t n = 0; n < sizeof bytes; n++) {
        seed[n % sizeof seed]++;
        randombytes_buf_deterministic(bytes, sizeof bytes, seed);
        crypto_auth_hmacsha256_init(&keyed, bytes + n, sizeof bytes - n);
        hmac_key_init(&key, bytes_of(bytes + n, sizeof bytes - n));
        hmac_of(&key, bytes_of(bytes, n), ours);
        crypto_auth_hmacsha256_update(&keyed, bytes, n);
        crypto_auth_hmacsha256_final(&keyed, theirs);
        assert_memory_equal(ours, theirs, sizeof ours);
    }
}

static void signs_as_others_do(void **)
{
    struct jwt_claims longest = {"4294967295,ffffffffffffffffffffffff", UINT64_MAX - 1, 0, UINT64_MAX, UINT64_MAX,
                                 UINT64_MAX, true, true, true};
    char token[JWT_TEXT_MAX];
    struct hmac_key key;

    hmac_key_init(&key, BYTES_LIT(SECRET));
    jwt_sign(&key, &(struct jwt_claims){.fid = "3,01637037d6", .expires_s = EXPIRES_S}, token);
    assert_string_equal(token, KNOWN);
    assert_int_equal(verdict_of(bytes_str(token), EXPIRES_S - 1), JWT_GOOD);
    assert_int_equal(verdict_of(bytes_str(token), EXPIRES_S), JWT_EXPIRED);
    assert_int_equal(verdict_of(bytes_of(token, jwt_sign(&key, &longest, token)), EXPIRES_S), JWT_GOOD);
}

static void no_byte_may_change_or_be_missing(void **)
{
    char token[] = KNOWN;

    for (size_t i = 0; i < sizeof token - 1; i++) {
        char right = token[i];

        assert_int_not_equal(verdict_of(bytes_of(token, i), 0), JWT_GOOD);
        for (int change = 1; change < 256; change++) {
            token[i] = (char)(right ^ change);
            assert_int_not_equal(verdict_of(BYTES_LIT(token), 0), JWT_GOOD);
        }
        token[i] = right;
    }
}

static int set_one_key_for_both(void **)
{
    struct token_settings both = {.key.text = SECRET, .other_key.text = ""};

    return tokens_configure(&(struct security_options){.write = both, .read = both});
}

static void is_bound_to_its_files(void **)
{
    static const struct {
        const char *file;
        uint64_t count;
        bool good;
    } cases[] = {
        {"3,05637037d6", 0, true},      {"/3/05637037D6/a.jpg", 0, true}, {"/3,05637037d6_900.jpg", 0, true},
        {"/3,05637037d6_1", 2, true},   {"/3,06637037d6", 2, true},       {"/3,05637037d6_2", 2, false},
        {"/3,06637037d6", 0, false},    {"/3,03637037d6_1", 0, false},    {"/4,05637037d6", 0, false},
        {"/3,05637037d7", 0, false},    {"/3,0511111111/3,05637037d6", 0, false},
        {"/3,05637037d6_4294967294", 0, true}, {"/3,05637037d6_4294967295", 0, false}, {"/3,7f00000000637037d6/_", 0, false},
        {"/3,05637037d6_18446744073709551615", 0, false}, {"/", 0, false}, {"", 0, false},
    };
    char token[JWT_TEXT_MAX];

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        token_issue(&(struct token_grant){.use = TOKEN_WRITE, .file = BYTES_LIT("3,05637037d6"), .count = cases[i].count}, token);
        if (token_check(TOKEN_WRITE, bytes_str(token), bytes_str(cases[i].file), NULL) !=
            (cases[i].good ? JWT_GOOD : JWT_OTHER_FILE))
            fail_msg("%s", cases[i].file);
    }
    assert_int_equal(token_issue(&(struct token_grant){.file = BYTES_LIT("3,05637037d6\",\"exp\":\"")}, token), 0);
}

static void a_token_for_reads_never_writes(void **)
{
    struct token_grant grant = {.use = TOKEN_READ, .file = BYTES_LIT("3,05637037d6")};
    char token[JWT_TEXT_MAX];

    token_issue(&grant, token);
    assert_int_equal(token_check(TOKEN_READ, bytes_str(token), grant.file, NULL), JWT_GOOD);
    assert_int_equal(token_check(TOKEN_WRITE, bytes_str(token), grant.file, NULL), JWT_READ_ONLY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_mac_is_that_of_libsodium),
        cmocka_unit_test(signs_as_others_do),
        cmocka_unit_test(no_byte_may_change_or_be_missing),
        cmocka_unit_test(is_bound_to_its_files),
        cmocka_unit_test(a_token_for_reads_never_writes),
    };

    return cmocka_run_group_tests(tests, set_one_key_for_both, NULL);
}
