/* The forms of an address that options take. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "needle/check.h"
#include "net/address_forms.h"

static void assert_completed(const char *list, const char *wanted)
{
    char *got = address_list_complete(list, 9333);

    assert_string_equal(got, wanted);
    free(got);
}

static void test_each_form_is_completed(void **)
{
    assert_completed("n1", "n1:9333");
    assert_completed("10.0.0.1, [fd00::1]", "10.0.0.1:9333,[fd00::1]:9333");
    assert_completed("http://n1:9334/,HTTPS://n2,nbd://[::1]:1", "n1:9334,n2:9333,[::1]:1");
    assert_completed("n1:1.2,n2", "n1:1.2,n2:9333");
    assert_completed("::1,fd00::2,fd00::1:a,1:2:3:4:5:6:7:8", "[::1]:9333,[fd00::2]:9333,[fd00::1:a]:9333,[1:2:3:4:5:6:7:8]:9333");
}

static void test_each_form_is_split(void **)
{
    static const struct {
        const char *text, *host;
        uint16_t port;
    } forms[] = {{"n1", "n1", 0},         {"n1:7", "n1", 7},
                 {"http://n1/", "n1", 0}, {"https://[::1]:7/", "::1", 7},
                 {"[::]", "::", 0},       {"fd00::1:7", "fd00::1:7", 0}};
    char host[ADDR_HOST_MAX + 1];
    uint16_t port;

    for (size_t i = 0; i < ARRAY_LEN(forms); i++) {
        assert_true(address_split(bytes_str(forms[i].text), host, &port));
        assert_string_equal(host, forms[i].host);
        assert_int_equal(port, forms[i].port);
    }
    assert_false(address_split(BYTES_LIT(":7"), host, &port));
    assert_false(address_split(BYTES_LIT("10.0.0.1/24"), host, &port));
}

static void test_other_text_is_unchanged(void **)
{
    static const char *const lists[] = {
        "", "none", "n1:1 , n2:2", "9333", "-json", "n1:", "n1:0", "http://", "http://n1:1/path", "ftp://n1", "fd00::1:9333"};
    char overlong[2 * ADDR_TEXT_MAX] = "";

    for (size_t i = 0; i < ARRAY_LEN(lists); i++)
        assert_completed(lists[i], lists[i]);
    for (size_t length = ADDR_HOST_MAX + 1; length < sizeof overlong; length++) {
        memset(overlong, 'a', length);
        assert_completed(overlong, overlong);
    }
}

static void test_a_volume_server_is_named_as_the_masters_name_it(void **)
{
    char name[ADDR_TEXT_MAX];

    assert_true(address_of_volume_server(BYTES_LIT("[fd00::1]"), name));
    assert_string_equal(name, "[fd00::1]:8080");
    assert_true(address_of_volume_server(BYTES_LIT("http://n1:1.2/"), name));
    assert_string_equal(name, "n1:1");
    assert_false(address_of_volume_server(BYTES_LIT("8080"), name));
}

static void test_https_is_noticed(void **)
{
    assert_true(address_list_has_https("n1, HTTPS://n2"));
    assert_false(address_list_has_https("https,https:1,http://n1"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_form_is_completed),  cmocka_unit_test(test_each_form_is_split),
        cmocka_unit_test(test_other_text_is_unchanged), cmocka_unit_test(test_a_volume_server_is_named_as_the_masters_name_it),
        cmocka_unit_test(test_https_is_noticed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
