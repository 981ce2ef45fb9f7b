/* The number after a key is found wherever the text is split. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "volume/replica/number_scan.h"

static struct number_scan scan(const char *key, uint64_t wanted, struct bytes text, size_t cut)
{
    struct number_scan s = {.key = key, .wanted = wanted};
    number_scan_feed(&s, bytes_of(text.p, cut));
    number_scan_feed(&s, bytes_of(text.p + cut, text.n - cut));
    return s;
}

static void test_volumes(void **)
{
    struct bytes text = BYTES_LIT("{\"Version\":\"4\",\"Volumes\":["
                                  "{\"Id\":13,\"Size\":3},{\"IdId\":7,\"x\":\"Id\",\"\"Id\": 21 ,\"c\":\"\\\"Id\\\":5\"}]}");
    for (size_t cut = 0; cut <= text.n; cut++) {
        assert_true(scan("\"Id\":", 13, text, cut).has_wanted);
        assert_true(scan("\"Id\":", 21, text, cut).has_wanted);
        assert_int_equal(scan("\"Id\":", 13, text, cut).first, 13);
        static const uint64_t others[] = {0, 1, 2, 3, 4, 5, 7, 130, 213};
        for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
            assert_false(scan("\"Id\":", others[i], text, cut).has_wanted);
    }
}

static void test_size(void **)
{
    struct bytes text = BYTES_LIT("{\"name\":\"\\\"size\\\":99\",\"size\":5819832,\"eTag\":\"00000000\"}");
    for (size_t cut = 0; cut <= text.n; cut++)
        assert_int_equal(scan("\"size\":", 0, text, cut).first, 5819832);
    assert_false(scan("\"size\":", 0, BYTES_LIT("{\"eTag\":\"00000000\"}"), 3).has_first);
    assert_false(scan("\"size\":", 0, BYTES_LIT("{\"size\":null}"), 3).has_first);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_volumes), cmocka_unit_test(test_size)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
