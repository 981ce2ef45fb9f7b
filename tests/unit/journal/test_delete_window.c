/* The window of deletes grows only where that makes them faster. */
#include "gateway/journal/delete_window.h"

#include "tests/unit/net/unit.h"

/* The window after some rounds on a disk that takes flush_us for each round, and seek_us for each delete. */
static uint32_t settle(struct delete_window *w, uint64_t flush_us, uint64_t seek_us)
{
    uint64_t now_us = w->since_ms * 1000;

    for (int round = 0; round < 200; round++) {
        now_us += flush_us;
        for (uint32_t left = w->size; left > 0; left--) {
            now_us += seek_us;
            delete_window_count(w, 1, now_us / 1000);
        }
    }
    return w->size;
}

static void it_follows_the_disk(void **state)
{
    struct delete_window w = {0};

    (void)state;
    delete_window_resume(&w, 1000);
    assert_int_equal(settle(&w, 20000, 0), DELETE_WINDOW_MAX);
    assert_int_equal(settle(&w, 20000, 4000), DELETE_WINDOW_MIN);
    assert_int_equal(settle(&w, 20000, 0), DELETE_WINDOW_MAX);
    assert_int_equal(settle(&w, 1000, 20), DELETE_WINDOW_MIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(it_follows_the_disk)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
