/* A window grows only where that makes the requests faster. */
#include "net/load/delay_window.h"

#include "tests/unit/net/unit.h"

#define COST UINT64_C(100)

static const struct window_rule usual = {.min = 24 * COST, .max = 120 * COST, .delay_ms = 80};

/* The requests in the window after some rounds on a disk that takes flush_ms for each round, and seek_ms for each request. */
static uint64_t settle(uint64_t *window, struct window_rule rule, uint64_t flush_ms, uint64_t seek_ms)
{
    for (int i = 0; i < 2000; i++)
        *window = window_adjusted(*window, rule, (struct window_sample){COST, flush_ms + *window / COST * seek_ms, true});
    return *window / COST;
}

static void it_follows_the_disk(void **)
{
    uint64_t window = usual.min;

    assert_int_equal(settle(&window, usual, 20, 0), 120);
    assert_int_equal(settle(&window, usual, 20, 4), 24);
    assert_in_range(settle(&window, usual, 20, 1), 59, 61);
    assert_int_equal(settle(&window, usual, 20, 0), 120);
    assert_int_equal(settle(&window, (struct window_rule){usual.min, 40 * COST, usual.delay_ms}, 20, 0), 40);
}

static void it_grows_only_for_waiters(void **)
{
    assert_int_equal(window_adjusted(usual.min, usual, (struct window_sample){.cost = COST}), usual.min);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(it_follows_the_disk), cmocka_unit_test(it_grows_only_for_waiters)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
