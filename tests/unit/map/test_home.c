/* The home of a partition follows lasting use, and use that alternates moves it a bounded number of times. */
#include "tests/unit/bench/unit.h"

#include "gateway/map/partitions/home.h"

#define STEP_MS 100u

static uint64_t now_ms;

/* The sites in `callers`, each one letter or a blank for none, take turns.  Returns how often the partition has moved. */
static uint32_t use(struct partition_home *h, const char *callers, uint32_t seconds)
{
    uint32_t moves = 0;

    for (uint32_t i = 0; i < seconds * 1000 / STEP_MS; i++) {
        const char *caller = &callers[i % strlen(callers)];

        now_ms += STEP_MS;
        if (!partition_home_count(h, bytes_of(caller, *caller != ' '), 1, now_ms) || h->site[0] == '\0')
            continue;
        struct text_buffer offer = {0};

        partition_home_encode(h, true, &offer);
        *h = (struct partition_home){0};
        partition_home_decode(h, bytes_of(offer.data, offer.len), now_ms);
        text_release(&offer);
        moves++;
    }
    return moves;
}

static void test_only_a_clear_majority_counts(void **)
{
    struct partition_home h = {0};

    assert_int_equal(use(&h, "aab", 60) + use(&h, "a ", 60) + use(&h, " ", 60), 0);
    assert_int_equal(use(&h, "abbbbbbbbc", 15), 1);
    assert_string_equal(h.site, "b");
    use(&h, "ab", 200);
    assert_string_equal(h.site, "b");
    use(&h, "ab", 200);
    assert_string_equal(h.site, "");
}

static void test_alternating_use_stops_moving_it(void **)
{
    for (uint32_t seconds = 5; seconds <= 320; seconds *= 2) {
        struct partition_home h = {0};
        uint32_t moves = 0;

        for (uint32_t elapsed = 0; elapsed < 3000; elapsed += 2 * seconds)
            moves += use(&h, "a", seconds) + use(&h, "b", seconds);
        assert_in_range(moves, 0, seconds <= 20 ? 1 : 6);
    }
}

static void test_old_moves_are_forgotten(void **)
{
    struct partition_home h = {0};

    assert_int_equal(use(&h, "a", 100) + use(&h, "b", 100) + use(&h, "a", 4000), 3);
    assert_int_equal(use(&h, "b", 30), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_clear_majority_counts),
        cmocka_unit_test(test_alternating_use_stops_moving_it),
        cmocka_unit_test(test_old_moves_are_forgotten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
