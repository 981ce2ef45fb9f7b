/* Durations in Go's syntax. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <math.h>

#include "conf/duration.h"
#include "needle/check.h"

static void valid_ones_add_up(void **)
{
    static const struct {
        const char *text;
        double ms;
    } rows[] = {{"0", 0},          {"5", 5000},        {"1.5", 1500},        {"1m30s", 90000}, {"1m0s", 60000}, {"1h2m3.5s", 3723500},
                {".5s", 500},      {"5.s", 5000},      {"+3s", 3000},        {"-1m1s", -61000}, {"250us", 0.25}, {"250\u00b5s", 0.25},
                {"250\u03bcs", 0.25}, {"1000000ns", 1}, {"1s1s1ms", 2001}, {"2d3h", 183600e3}, {"3 days", 259200e3},
                {"5 min", 300e3}, {"1.5 hours", 5400e3}, {"1h 30m", 5400e3}};
    double ms;

    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (!duration_parse_ms(rows[i].text, &ms) || fabs(ms - rows[i].ms) > 1e-6)
            fail_msg("'%s'", rows[i].text);
}

static void others_are_rejected(void **)
{
    static const char *const rows[] = {"", "-", ".", "s", ".s", "1m30", "1x", "1 ", "1s ", "1,5s", "1.2.3s", "1m-1s", "1e3s", "--1s"};
    double ms;

    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (duration_parse_ms(rows[i], &ms))
            fail_msg("'%s'", rows[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(valid_ones_add_up), cmocka_unit_test(others_are_rejected)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
