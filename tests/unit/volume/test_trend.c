/* A disk's figures over days and seconds. */
#include "tests/unit/net/unit.h"

#include "volume/base/trend.h"

static void the_rate_is_that_of_the_last_day(void **)
{
    struct usage_trend t = {0};
    uint64_t used = 0, rate = 0;

    for (uint64_t minute = 0; minute < 3 * 1440; minute++) {
        used += minute < 1440 ? 1000 : 10;
        rate = usage_trend_note(&t, minute * 60, used);
        assert_int_equal(usage_trend_is_sure(&t), minute >= 60);
    }
    assert_int_equal(rate, 14400);
    assert_int_equal(usage_trend_note(&t, 3 * 86400, 0), 0);
    assert_int_equal(usage_trend_note(&t, 0, used), 0);
    assert_false(usage_trend_is_sure(&t));
}

static void a_hiccup_is_not_slowness(void **)
{
    static const char seconds[] = "fSfSSffSSSfSfffSSS------S------f"; /* fast, slow, idle */
    static const char is_slow[] = "00000000011111000111111011111100";
    uint64_t count = 0, sum_ns = 0;
    struct latency_trend p = {0};

    for (size_t i = 0; seconds[i] != '\0'; i++) {
        count += seconds[i] != '-';
        sum_ns += seconds[i] == 'S' ? 3000000000u : 0;
        assert_int_equal(latency_trend_note(&p, count, sum_ns, false), is_slow[i] == '1');
    }
}

static void a_small_disk_is_short_of_space_in_time(void **)
{
    const uint64_t mib = 1u << 20, total = 512 * mib;
    struct recent_growth g = {0};
    uint64_t first_warning_s = 0;

    for (uint64_t s = 1; s <= 60 && first_warning_s == 0; s++)
        if (space_is_short(total, 8 * s * mib, (480 - 8 * s) * mib, recent_growth_note(&g, 1000 + s, 8 * s * mib)))
            first_warning_s = s;
    assert_int_equal(first_warning_s, 31);
    for (uint64_t s = 32; s <= 32 + 2 * RECENT_GROWTH_S; s++)
        (void)recent_growth_note(&g, 1000 + s, 248 * mib);
    assert_int_equal(recent_growth_note(&g, 1050, 248 * mib), 0);
    assert_false(space_is_short(total, 400 * mib, 80 * mib, 0));
    assert_true(space_is_short(total, 410 * mib, 70 * mib, 0));
    assert_true(space_is_short(total, 0, 50 * mib, 0));
    assert_false(space_is_short(1000 * total, mib, 10 * total, 100 * mib));
    assert_true(space_is_urgent(70 * mib, 0));
    assert_false(space_is_urgent(1000000 * mib, 100 * mib));
    assert_true(space_is_urgent(50000 * mib, 100 * mib));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_rate_is_that_of_the_last_day),
                                       cmocka_unit_test(a_small_disk_is_short_of_space_in_time),
                                       cmocka_unit_test(a_hiccup_is_not_slowness)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
