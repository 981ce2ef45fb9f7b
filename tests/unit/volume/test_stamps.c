/* Tests the clock that stamps versions when the wall clock is wrong, and the writes that hold a watermark back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "net/sys/clock.h"
#include "volume/base/stamps.h"

#define SECOND 1000000000ull
#define HOUR (3600 * SECOND)

static uint64_t boot_ns = 1700000000 * SECOND, up_ns = HOUR;

static uint64_t wall(void *)
{
    return boot_ns + up_ns;
}

static uint64_t mono(void *)
{
    return up_ns;
}

static void it_runs_on_from_a_later_time(void **)
{
    static const struct clock_ops ops = {.wall_ns = wall, .mono_ns = mono};
    struct stamps s;
    uint64_t start = wall(NULL);

    clock_set_ops(&ops);
    stamps_init(&s);
    assert_int_equal(stamps_next(&s), start);
    stamps_seen(&s, UINT64_MAX);
    stamps_seen(&s, start + HOUR * 24 * 400);
    assert_int_equal(stamps_next(&s), start + 1);
    stamps_seen(&s, start + HOUR);
    assert_int_equal(stamps_next(&s), start + HOUR + 1);
    up_ns += 16 * SECOND;
    assert_int_equal(stamps_next(&s), start + HOUR + 15 * SECOND);
    up_ns += 16 * HOUR;
    start = stamps_next(&s);
    assert_int_equal(start, wall(NULL));
    boot_ns -= HOUR;
    up_ns += 16 * SECOND;
    assert_int_equal(stamps_next(&s), start + 15 * SECOND);
    stamps_release(&s);
    clock_set_ops(NULL);
}

static void long_writes_hold_their_volume(void **)
{
    struct stamps s;
    struct stamp_hold h[4] = {0};

    stamps_init(&s);
    stamps_hold(&s, &h[0], 1, 30, STAMP_HOLD_BYTES + 1);
    stamps_hold(&s, &h[1], 1, 20, STAMP_HOLD_BYTES + 1);
    stamps_hold(&s, &h[2], 2, 10, STAMP_HOLD_BYTES + 1);
    stamps_hold(&s, &h[3], 1, 5, STAMP_HOLD_BYTES);
    assert_int_equal(stamps_oldest(&s, 1), 20);
    stamps_hold(&s, &h[1], 1, 40, STAMP_HOLD_BYTES + 1);
    assert_int_equal(stamps_oldest(&s, 1), 30);
    for (size_t i = 0; i < 4; i++)
        stamps_let_go(&s, &h[i]);
    assert_int_equal(stamps_oldest(&s, 1), UINT64_MAX);
    stamps_release(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_runs_on_from_a_later_time),
        cmocka_unit_test(long_writes_hold_their_volume),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
