/* Sizes as people, Kubernetes and dfs write them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "conf/size.h"
#include "needle/check.h"
#include "net/text/reporter.h"

static void valid_ones_have_their_value(void **)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } rows[] = {{"0", 0},
                {"7b", 7},
                {"4k", 4096},
                {"4MB", 4 << 20},
                {"20Gi", 20ull << 30},
                {"1.5t", 3ull << 39},
                {"1.0625 KiB", 1088},
                {"0.0001k", 1},
                {"16383p", 16383ull << 50},
                {"18446744073709551615", UINT64_MAX}};
    uint64_t bytes;

    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (!size_parse_bytes(rows[i].text, &bytes) || bytes != rows[i].bytes)
            fail_msg("'%s'", rows[i].text);
}

static void others_are_rejected(void **)
{
    static const char *const rows[] = {"",
                                       "k",
                                       "1.5",
                                       "1.k",
                                       ".5k",
                                       "1,5k",
                                       "-1k",
                                       "1 ",
                                       "1k ",
                                       "1i",
                                       "1kk",
                                       "1e3",
                                       "16384p",
                                       "16383.999999999999999999p",
                                       "18446744073709551616"};
    uint64_t bytes;

    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (size_parse_bytes(rows[i], &bytes))
            fail_msg("'%s'", rows[i]);
}

static void what_dfs_prints_is_printed_the_same_again(void **)
{
    for (uint64_t bytes = 1; bytes < UINT64_MAX / 3; bytes = 2 * bytes + bytes / 7) {
        struct phrase printed = phrase_bytes(bytes);
        uint64_t parsed;

        assert_true(size_parse_bytes(printed.text, &parsed));
        struct phrase again = phrase_bytes(parsed);
        assert_string_equal(again.text, printed.text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(valid_ones_have_their_value), cmocka_unit_test(others_are_rejected),
                                       cmocka_unit_test(what_dfs_prints_is_printed_the_same_again)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
