/* A proof is good for its own request, for a while, between two who share a key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "needle/check.h"
#include "net/keyring.h"
#include "net/sys/clock.h"

#define START_S 1700000000u

static uint64_t now_s = START_S;
static char proof[PROOF_TEXT_MAX];

static uint64_t wall_ns(void *arg)
{
    (void)arg;
    return now_s * 1000000000u;
}

/* A key for each letter. */
static void hold(const char *letters)
{
    struct keyring k = {0};

    for (; letters[k.count] != '\0'; k.count++)
        memset(k.keys[k.count], letters[k.count], KEYRING_KEY_BYTES);
    assert_int_equal(keyring_set(&k), 0);
}

static size_t make(const char *letters)
{
    hold(letters);
    return proof_make(BYTES_LIT("PUT"), BYTES_LIT("/a?b"), proof);
}

static enum proof_verdict check(const char *method, const char *path, const char *query)
{
    return proof_check(bytes_str(proof), bytes_str(method), bytes_str(path), bytes_str(query));
}

static void test_shared_key(void **state)
{
    static const char *const rings[] = {"a", "ba", "b", "cb", "dc"};

    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rings); i++)
        for (size_t j = 0; j < ARRAY_LEN(rings); j++) {
            make(rings[i]);
            hold(rings[j]);
            assert_int_equal(check("PUT", "/a", "b"), strpbrk(rings[i], rings[j]) != NULL ? PROOF_GOOD : PROOF_WRONG);
        }
}

static void test_other_request(void **state)
{
    (void)state;
    make("a");
    assert_int_equal(check("DELETE", "/a", "b"), PROOF_WRONG);
    assert_int_equal(check("PUT", "/c", "b"), PROOF_WRONG);
    assert_int_equal(check("PUT", "/a", ""), PROOF_WRONG);
    assert_int_equal(check("PUT", "/ab", ""), PROOF_WRONG);
}

static void test_changed_or_cut(void **state)
{
    (void)state;
    for (size_t i = 0; i < make("a"); i++) {
        proof[i] = proof[i] == '0' ? '1' : '0';
        assert_int_equal(check("PUT", "/a", "b"), PROOF_WRONG);
        proof[i] = '\0';
        assert_int_equal(check("PUT", "/a", "b"), i == 0 ? PROOF_MISSING : PROOF_WRONG);
    }
}

static void test_age(void **state)
{
    (void)state;
    make("a");
    for (now_s = START_S - PROOF_GOOD_S; now_s <= START_S + PROOF_GOOD_S; now_s++)
        assert_int_equal(check("PUT", "/a", "b"), PROOF_GOOD);
    assert_int_equal(check("PUT", "/a", "b"), PROOF_STALE);
    now_s = START_S - PROOF_GOOD_S - 1;
    assert_int_equal(check("PUT", "/a", "b"), PROOF_STALE);
}

int main(void)
{
    static const struct clock_ops ops = {.wall_ns = wall_ns};
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_shared_key), cmocka_unit_test(test_other_request),
                                       cmocka_unit_test(test_changed_or_cut), cmocka_unit_test(test_age)};

    clock_set_ops(&ops);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
