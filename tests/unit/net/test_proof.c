/* A proof is valid only for its own request, for a limited time, between servers that share a key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "needle/check.h"
#include "net/auth/proof.h"
#include "net/keyring.h"
#include "net/sys/clock.h"

#define START_S 1700000000u

static uint64_t now_s = START_S;
static char proof[PROOF_TEXT_MAX];
static struct proof_destination named;
static const struct addr receiver = {.host = "10.0.0.1,::1", .name = "node1"};
static const struct proof_request request = {BYTES_LIT("PUT"), BYTES_LIT("/a"), BYTES_LIT("b"), 3};

static uint64_t wall_ns(void *)
{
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
    return proof_make(&request, &receiver, 8080, NULL, proof);
}

static enum proof_verdict check(const char *method, const char *path, const char *query)
{
    struct proof_request q = {bytes_str(method), bytes_str(path), bytes_str(query), request.body_bytes};

    return proof_check(bytes_str(proof), &q, &named);
}

static void test_shared_key(void **)
{
    static const char *const rings[] = {"a", "ba", "b", "cb", "dc"};

    for (size_t i = 0; i < ARRAY_LEN(rings); i++)
        for (size_t j = 0; j < ARRAY_LEN(rings); j++) {
            make(rings[i]);
            hold(rings[j]);
            assert_int_equal(check("PUT", "/a", "b"), strpbrk(rings[i], rings[j]) != NULL ? PROOF_GOOD : PROOF_WRONG);
        }
}

static void test_other_request(void **)
{
    make("a");
    assert_int_equal(check("DELETE", "/a", "b"), PROOF_WRONG);
    assert_int_equal(check("PUT", "/c", "b"), PROOF_WRONG);
    assert_int_equal(check("PUT", "/a", ""), PROOF_WRONG);
    assert_int_equal(check("PUT", "/ab", ""), PROOF_WRONG);
    struct proof_request longer = request;
    longer.body_bytes++;
    assert_int_equal(proof_check(bytes_str(proof), &longer, &named), PROOF_WRONG);
}

static void test_changed_or_truncated(void **)
{
    for (size_t i = 0; i < make("a"); i++) {
        proof[i] = proof[i] == '0' ? '1' : '0';
        assert_int_equal(check("PUT", "/a", "b"), PROOF_WRONG);
        proof[i] = '\0';
        assert_int_equal(check("PUT", "/a", "b"), i == 0 ? PROOF_MISSING : PROOF_WRONG);
    }
}

static void test_age(void **)
{
    make("a");
    for (now_s = START_S - PROOF_GOOD_S; now_s <= START_S + PROOF_GOOD_S; now_s++)
        assert_int_equal(check("PUT", "/a", "b"), PROOF_GOOD);
    assert_int_equal(check("PUT", "/a", "b"), PROOF_STALE);
    now_s = START_S - PROOF_GOOD_S - 1;
    assert_int_equal(check("PUT", "/a", "b"), PROOF_STALE);
}

static void test_destination_and_body(void **)
{
    struct bytes body = BYTES_LIT("a=1");
    struct addr longest = {0};

    make("a");
    assert_int_equal(check("PUT", "/a", "b"), PROOF_GOOD);
    assert_true(named.port == 8080 && bytes_eq(named.hosts, BYTES_LIT("node1,10.0.0.1,::1")));
    assert_true(proof_fits_body(bytes_str(proof), body));
    hold("ab");
    memset(longest.host, 'h', ADDR_HOST_MAX);
    memset(longest.name, 'n', ADDR_HOST_MAX);
    assert_true(proof_make(&request, &longest, UINT16_MAX, &body, proof) < sizeof proof);
    assert_int_equal(check("PUT", "/a", "b"), PROOF_GOOD);
    assert_true(proof_fits_body(bytes_str(proof), body));
    assert_false(proof_fits_body(bytes_str(proof), BYTES_LIT("a=2")));
    assert_false(proof_fits_body(bytes_str(proof), BYTES_NONE));
}

static void test_node_ids(void **)
{
    static const struct addr balancer = {.host = "10.0.0.9"};
    char id[16];

    hold("a");
    assert_false(proof_learn_node(&balancer, 1, BYTES_NONE));
    assert_false(proof_learn_node(&balancer, 1, BYTES_LIT("1,#2")));
    assert_false(proof_learn_node(&balancer, 1, BYTES_LIT("4294967296")));
    for (unsigned i = 0; i < 1000; i++) {
        assert_true(proof_learn_node(&balancer, 1, bytes_of(id, (size_t)snprintf(id, sizeof id, "%u", i))));
        assert_true(proof_learn_node(&balancer, 1, BYTES_LIT("7")));
    }
    proof_make(&request, &balancer, 1, NULL, proof);
    assert_int_equal(check("PUT", "/a", "b"), PROOF_GOOD);
    assert_string_equal(named.hosts.p, "10.0.0.9,#7,#999,#998,#997,#996,#995,#994,#993");
    proof_make(&request, &balancer, 2, NULL, proof);
    assert_null(strchr(proof, '#'));
}

int main(void)
{
    static const struct clock_ops ops = {.wall_ns = wall_ns, .mono_ns = wall_ns};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shared_key), cmocka_unit_test(test_other_request),        cmocka_unit_test(test_changed_or_truncated),
        cmocka_unit_test(test_age),        cmocka_unit_test(test_destination_and_body), cmocka_unit_test(test_node_ids)};

    clock_set_ops(&ops);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
