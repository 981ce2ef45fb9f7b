/* Times as people, date(1) and dfs write them, read in the zone of Berlin. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "cli/undo/since.h"
#include "needle/check.h"
#include "net/text/reporter.h"

#define THEN 1798117200 /* 2026-12-24 13:00:00 UTC */
#define NOW  (THEN + 5400)

static time_t parsed(const char *text)
{
    time_t then;

    return since_parse(text, NOW, &then) == 0 ? then : -1;
}

static void all_spellings_name_one_time(void **)
{
    static const char *const rows[] = {"90m",
                                       "1h30m",
                                       "90 min",
                                       "14:00",
                                       "13:00Z",
                                       "14:00:00.123456",
                                       "2026-12-24 14:00",
                                       "2026-12-24T14:00:00",
                                       "2026-12-24T13:00:00.000Z",
                                       "2026-12-24T15:00:00+02:00",
                                       "2026-12-24T09:30:00,5-03:30",
                                       "2026-12-24 14:00:00+01:00",
                                       "Thu, 24 Dec 2026 13:00:00 GMT",
                                       "Thu, 24 Dec 2026 08:00:00 -0500",
                                       "Thu Dec 24 14:00:00 CET 2026",
                                       "Thu Dec 24 14:00:00 2026",
                                       "Thu Dec 24 16:00:00 +03 2026",
                                       "Thu Dec 24 01:00:00 PM UTC 2026",
                                       "Thu 24 Dec 13:00:00 GMT 2026",
                                       "Thu 24 Dec 2026 02:00:00 PM CET",
                                       "1798117200",
                                       "@1798117200.5"};

    assert_true(parsed("today") == THEN - 14 * 3600 && parsed("yesterday") == THEN - 38 * 3600);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (parsed(rows[i]) != THEN)
            fail_msg("'%s'", rows[i]);
    assert_int_equal(parsed(phrase_time(THEN).text), THEN);
    assert_int_equal(parsed("16:00"), THEN - 22 * 3600);
    assert_int_equal(parsed("2026-12-24"), THEN - 14 * 3600);
    assert_int_equal(parsed("2026-10-25 02:30 CET") - parsed("2026-10-25 02:30 CEST"), 3600);
}

static void others_are_rejected(void **)
{
    static const char *const rows[] = {"",
                                       "30",
                                       "1.5",
                                       "-1h",
                                       "100y",
                                       "25:00",
                                       "14:00.5",
                                       "14:00 ",
                                       "2:00 PM",
                                       "10:00-11:00",
                                       "2026-02-30",
                                       "2026-12-25",
                                       "2026-12-20-11:00",
                                       "2026-12-24 08:00 EST",
                                       "2026-12-24 14:00 CEST",
                                       "20261224"};

    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (parsed(rows[i]) != -1)
            fail_msg("'%s'", rows[i]);
}

static void a_date_may_be_in_the_future(void **)
{
    time_t then = 0;

    assert_int_equal(date_parse("2036-12-24T14:00:00+01:00", &then), 0);
    assert_int_equal(then, THEN + 3653 * 86400L);
    assert_int_not_equal(date_parse("14:00", &then), 0);
    assert_int_not_equal(date_parse("30d", &then), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(all_spellings_name_one_time), cmocka_unit_test(others_are_rejected),
                                       cmocka_unit_test(a_date_may_be_in_the_future)};

    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tzset();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
