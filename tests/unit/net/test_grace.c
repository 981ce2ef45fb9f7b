/* Which successes lengthen the timeouts. */
#include "tests/unit/net/unit.h"

#include "net/load/grace.h"

static void test_distance_earns_no_grace(void **)
{
    struct grace g = {0};

    grace_note(&g, &grace_for_handshakes, 140, 1000);
    grace_note(&g, &grace_for_handshakes, 170, 2000);
    assert_int_equal(grace_ms(&g, 2000), 0);
}

static void test_delay_earns_a_limited_grace_for_a_while(void **)
{
    struct grace g = {0};

    grace_note(&g, &grace_for_handshakes, 3, 1000);
    grace_note(&g, &grace_for_handshakes, 170, 2000);
    assert_in_range(grace_ms(&g, 2000), 1000, 2000);
    grace_note(&g, &grace_for_handshakes, 9000, 12000);
    assert_int_equal(grace_ms(&g, 12000), 6000);
    assert_int_equal(grace_ms(&g, 30000), 0);
}

static void test_a_quick_handshake_halves_the_grace(void **)
{
    struct grace g = {0};

    grace_note(&g, &grace_for_handshakes, 9000, 10000);
    grace_note(&g, &grace_for_handshakes, 3, 11000);
    assert_int_equal(grace_ms(&g, 11000), 3000);
}

/* A disk that is always slow must earn a grace too, and keep it while the writer is idle. */
static void test_all_silence_of_a_write_counts_until_quick_ones_follow(void **)
{
    const uint64_t next_day_ms = 86400000;
    struct grace g = {0};

    grace_note(&g, &grace_for_writes, 2000, 1000);
    assert_int_equal(grace_ms(&g, next_day_ms), 8000);
    grace_note(&g, &grace_for_writes, 0, next_day_ms);
    assert_int_equal(grace_ms(&g, next_day_ms), 7500);
    grace_note(&g, &grace_for_writes, 60000, next_day_ms);
    assert_int_equal(grace_ms(&g, next_day_ms), 80000);
    for (int i = 0; i < 200; i++)
        grace_note(&g, &grace_for_writes, 0, next_day_ms);
    assert_int_equal(grace_ms(&g, next_day_ms), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_distance_earns_no_grace),
        cmocka_unit_test(test_delay_earns_a_limited_grace_for_a_while),
        cmocka_unit_test(test_a_quick_handshake_halves_the_grace),
        cmocka_unit_test(test_all_silence_of_a_write_counts_until_quick_ones_follow),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
