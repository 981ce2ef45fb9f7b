/* For how long a relay uses the limit of a subvolume without asking the holder. */
#include "tests/unit/net/unit.h"

#include "gateway/fs/relay/subvolume_cache.h"

#define START_MS    5000u
#define PROMISED_MS 2000u /* docs/rate-limits.md */

static const struct subvolume_id ID = {.file_system = 1, .subvolume = 7};
static struct subvolume_cache cache;

static int fill_cache(void **)
{
    subvolume_cache_put(&cache, ID, &(struct known_subvolume){.tenant = "web"}, START_MS);
    return 0;
}

static int release_cache(void **)
{
    subvolume_cache_release(&cache);
    return 0;
}

static bool has_limit_after(uint64_t passed_ms)
{
    struct known_subvolume known;

    return subvolume_cache_get(&cache, ID, true, START_MS + passed_ms, &known);
}

static void test_one_transfer_of_a_busy_mount_asks_again(void **)
{
    assert_true(has_limit_after(999));
    assert_false(has_limit_after(1000));
    assert_true(has_limit_after(1001));
}

static void test_all_transfers_after_a_pause_wait_for_the_limit(void **)
{
    struct known_subvolume known = {.limit.iops = 5};

    for (unsigned i = 0; i < 3; i++)
        assert_false(has_limit_after(PROMISED_MS));
    subvolume_cache_put(&cache, ID, &known, START_MS + PROMISED_MS);
    known.limit.iops = 0;
    assert_true(subvolume_cache_get(&cache, ID, true, START_MS + PROMISED_MS, &known));
    assert_int_equal(known.limit.iops, 5);
}

static void test_failed_lookups_do_not_prolong_a_limit(void **)
{
    for (uint64_t passed_ms = 0; passed_ms < 3 * PROMISED_MS; passed_ms += 100)
        if (has_limit_after(passed_ms))
            assert_in_range(passed_ms, 0, PROMISED_MS - 1);
}

static void test_a_name_does_not_age(void **)
{
    struct known_subvolume known;

    assert_true(subvolume_cache_get(&cache, ID, false, START_MS + 10 * PROMISED_MS, &known));
    assert_string_equal(known.tenant, "web");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_one_transfer_of_a_busy_mount_asks_again, fill_cache, release_cache),
        cmocka_unit_test_setup_teardown(test_all_transfers_after_a_pause_wait_for_the_limit, fill_cache, release_cache),
        cmocka_unit_test_setup_teardown(test_failed_lookups_do_not_prolong_a_limit, fill_cache, release_cache),
        cmocka_unit_test_setup_teardown(test_a_name_does_not_age, fill_cache, release_cache),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
