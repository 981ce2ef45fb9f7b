/* With a generated key, only the listed volume servers are called in plain text, and never about a gateway's volume. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "net/keyring.h"
#include "net/tls/encryption.h"

static struct addr server(const char *text)
{
    struct addr a;

    assert_int_equal(addr_parse(bytes_str(text), &a), 0);
    return a;
}

static bool is_encrypted(const char *text)
{
    struct addr a = server(text);

    assert_int_equal(encryption_allows_proof(&a), encryption_applies(&a));
    return encryption_applies(&a);
}

static void test_only_a_complete_list_removes_servers(void **)
{
    encryption_learn(BYTES_LIT("complete,a:8080,"));
    encryption_learn(BYTES_LIT("partial,b:8080,"));
    assert_false(is_encrypted("a:8080") || is_encrypted("b:8080"));
    assert_true(is_encrypted("a:808") && is_encrypted("aa:8080"));
    encryption_learn(BYTES_LIT("complete,"));
    assert_true(is_encrypted("a:8080") && is_encrypted("b:8080"));
}

static void test_a_gateways_volume_removes_its_server(void **)
{
    struct addr joined = server("b:8080");

    encryption_learn(BYTES_LIT("complete,a:8080,b:8080,c:8080,"));
    encryption_learn(BYTES_LIT("partial,b:8080,"));
    assert_false(is_encrypted("b:8080"));
    encryption_note_gateway_volume(&joined);
    assert_true(is_encrypted("b:8080"));
    assert_false(is_encrypted("a:8080") || is_encrypted("c:8080"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_only_a_complete_list_removes_servers),
                                       cmocka_unit_test(test_a_gateways_volume_removes_its_server)};

    keyring_set_generated(true);
    return keyring_set(&(struct keyring){.count = 1}) != 0 || cmocka_run_group_tests(tests, NULL, NULL);
}
