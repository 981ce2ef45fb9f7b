/* Which reads of data that is not cached bypass the page cache. */
#include "tests/unit/net/unit.h"

#include <string.h>

#include "volume/engine/read/read_history.h"

#define LATER_MS ((uint64_t)READ_HISTORY_RECENT_MS)

static struct read_history history;

static int setup(void **state)
{
    (void)state;
    memset(&history, 0, sizeof history);
    return 0;
}

static void only_the_first_of_many_readers_bypasses_the_cache(void **state)
{
    (void)state;
    assert_true(read_history_add(&history, 1, 0));
    for (uint64_t i = 0; i < 100; i++)
        assert_false(read_history_add(&history, 1, 1000 * LATER_MS + i));
    assert_true(read_history_add(&history, 1, 1002 * LATER_MS)); /* it has been evicted */
}

static void a_second_read_earns_a_little_for_a_while(void **state)
{
    (void)state;
    assert_true(read_history_add(&history, 1, 0));
    assert_false(read_history_add(&history, 1, 0));
    for (uint64_t i = 0; i < READ_HISTORY_EARNED; i++)
        assert_false(read_history_add(&history, 100 + i, 1));
    assert_true(read_history_add(&history, 2, 1));
    assert_false(read_history_add(&history, 2, 1));
    assert_true(read_history_add(&history, 3, 1 + LATER_MS));
}

static void records_of_one_set_do_not_displace_each_other(void **state)
{
    (void)state;
    for (uint64_t i = 0; i < READ_HISTORY_WAYS; i++)
        assert_true(read_history_add(&history, 1 + i * READ_HISTORY_SETS, 0));
    for (uint64_t i = 0; i < READ_HISTORY_WAYS; i++)
        assert_false(read_history_add(&history, 1 + i * READ_HISTORY_SETS, i * LATER_MS));
}

static void a_long_scan_is_never_cached(void **state)
{
    (void)state;
    for (int round = 0; round < 2; round++)
        for (uint64_t id = 1; id <= (uint64_t)2 * READ_HISTORY_SETS * READ_HISTORY_WAYS; id++)
            assert_true(read_history_add(&history, id, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(only_the_first_of_many_readers_bypasses_the_cache, setup),
        cmocka_unit_test_setup(a_second_read_earns_a_little_for_a_while, setup),
        cmocka_unit_test_setup(records_of_one_set_do_not_displace_each_other, setup),
        cmocka_unit_test_setup(a_long_scan_is_never_cached, setup),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
