/* Which waits make a member of the roll call count as stopped. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "net/sys/roll_call.h"

#define TICK_MS 500u

/* Returns how long after the call the member has stopped, or 0 if it does not. */
static uint32_t time_to_stop_ms(struct roll_member *m, bool is_this_thread)
{
    uint32_t passed_ms = 0;

    roll_call_join(m, is_this_thread);
    roll_member_call(m);
    while (passed_ms <= 2 * ROLL_CALL_BUSY_MS && !roll_call_tick(TICK_MS).has_stopped)
        passed_ms += TICK_MS;
    roll_member_respond(m);
    assert_string_equal(roll_call_tick(TICK_MS).name, "");
    roll_call_leave(m);
    return passed_ms <= 2 * ROLL_CALL_BUSY_MS ? passed_ms : 0;
}

static bool always(struct roll_member *)
{
    return true;
}

static void test_each_excuse_has_its_limit(void **)
{
    assert_int_equal(time_to_stop_ms(&(struct roll_member){.name = "asleep"}, false), ROLL_CALL_STOPPED_MS);
    assert_int_equal(time_to_stop_ms(&(struct roll_member){.name = "running"}, true), ROLL_CALL_BUSY_MS);
    assert_int_equal(time_to_stop_ms(&(struct roll_member){.name = "low", .has_low_priority = true}, false), ROLL_CALL_BUSY_MS);
    assert_int_equal(time_to_stop_ms(&(struct roll_member){.name = "disk", .waits_for_disk = always}, false), 0);
}

static bool stops_soon(void)
{
    for (uint32_t passed_ms = 0; passed_ms < 2 * ROLL_CALL_STOPPED_MS; passed_ms += TICK_MS)
        if (roll_call_tick(TICK_MS).has_stopped)
            return true;
    return false;
}

static void test_announced_blocking_is_excused(void **)
{
    struct roll_member m = {.name = "main"};

    roll_call_join(&m, true);
    m.has_cpu_clock = false; /* as if it slept */
    roll_member_call(&m);
    roll_call_begin_blocking();
    assert_false(stops_soon());
    roll_call_end_blocking();
    assert_true(stops_soon());
    roll_call_leave(&m);
}

static void test_a_member_that_always_has_work_advances(void **)
{
    struct roll_member m = {.name = "writer"};

    roll_call_join(&m, false);
    for (uint32_t passed_ms = 0; passed_ms < 2 * ROLL_CALL_BUSY_MS; passed_ms += TICK_MS) {
        roll_member_respond(&m);
        roll_member_call(&m);
        assert_int_equal(roll_call_tick(TICK_MS).waited_ms, 0);
    }
    roll_call_leave(&m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_excuse_has_its_limit),
        cmocka_unit_test(test_announced_blocking_is_excused),
        cmocka_unit_test(test_a_member_that_always_has_work_advances),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
