/* No message is admitted twice, however many others come between. */
#include "gateway/map/peer/replay_filter.h"
#include "net/sys/rand.h"
#include "tests/unit/bench/unit.h"

static bool admit(struct replay_filter *f, uint64_t window, uint64_t id)
{
    return replay_filter_admit(f, window, bytes_of(&id, sizeof id));
}

static void a_replay_is_rejected_at_any_age(void **)
{
    struct replay_filter f;

    replay_filter_init(&f);
    uint64_t first = f.window;
    assert_false(admit(&f, REPLAY_WINDOW_UNKNOWN, 0));
    assert_false(admit(&f, first + 1, 0));
    for (uint64_t id = 0; id < 5 * (uint64_t)REPLAY_WINDOW_MESSAGES; id++) {
        uint64_t earlier = id / 2;

        assert_true(admit(&f, f.window - id % 2, id));
        assert_false(admit(&f, first + earlier / REPLAY_WINDOW_MESSAGES - earlier % 2, earlier));
    }
    replay_filter_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_replay_is_rejected_at_any_age)};

    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
