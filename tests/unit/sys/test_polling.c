/* When a thread polls.  The cases that expect polls supply the verdict on the CPU time, so a busy machine passes them. */
#include "tests/unit/net/unit.h"

#include <sched.h>

#include "net/sys/clock.h"
#include "net/sys/polling.h"
#include "net/sys/thread.h"

#define REQUESTS 10'000u
#define ALWAYS   1u
#define NEVER    UINT32_MAX

static const struct polling with_spare_cpu = {.measured_ns = UINT64_MAX / 2, .has_spare_cpu = true};

/* Returns the polls for so many requests of a lone client.  One poll in `miss_period` ends without a request. */
static uint32_t polls_for(struct polling *p, uint32_t requests, uint32_t miss_period)
{
    uint32_t polls = 0;

    for (uint32_t i = 0; i < requests; i++)
        if (polling_is_due(p, true))
            polling_has_ended(p, ++polls % miss_period != 0);
    return polls;
}

static void test_a_steady_client_is_polled_for_despite_some_pauses(void **)
{
    struct polling p = with_spare_cpu;

    assert_in_range(polls_for(&p, REQUESTS, 5), REQUESTS - 16, REQUESTS - 1);
}

static void test_clients_that_take_turns_are_not(void **)
{
    struct polling p = with_spare_cpu;

    for (uint32_t i = 0; i < REQUESTS; i++)
        assert_false(polling_is_due(&p, i % 4 != 0));
}

static void test_a_client_that_always_pauses_gets_few_polls_until_it_is_steady(void **)
{
    struct polling p = with_spare_cpu;

    assert_in_range(polls_for(&p, REQUESTS, ALWAYS), 1, REQUESTS / 100);
    assert_in_range(polls_for(&p, REQUESTS, NEVER), REQUESTS - 1024, REQUESTS);
    assert_false(polling_is_due(&p, false));
    assert_int_not_equal(polls_for(&p, 16, NEVER), 0);
}

static void test_a_thread_that_has_waited_for_a_cpu_does_not_poll(void **)
{
    struct polling p = {.waited_ns = thread_waited_ns() - clock_mono_ns(), .has_spare_cpu = true};

    assert_int_equal(polls_for(&p, 8, NEVER), 0);
}

static void test_a_process_with_one_cpu_does_not_poll(void **)
{
    struct polling p = {.has_spare_cpu = true};
    cpu_set_t allowed, one = {};

    assert_int_equal(sched_getaffinity(0, sizeof allowed, &allowed), 0);
    CPU_SET((size_t)sched_getcpu(), &one);
    assert_int_equal(sched_setaffinity(0, sizeof one, &one), 0);
    uint32_t polls = polls_for(&p, REQUESTS, NEVER);

    assert_int_equal(sched_setaffinity(0, sizeof allowed, &allowed), 0);
    assert_int_equal(polls, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_steady_client_is_polled_for_despite_some_pauses),
        cmocka_unit_test(test_clients_that_take_turns_are_not),
        cmocka_unit_test(test_a_client_that_always_pauses_gets_few_polls_until_it_is_steady),
        cmocka_unit_test(test_a_thread_that_has_waited_for_a_cpu_does_not_poll),
        cmocka_unit_test(test_a_process_with_one_cpu_does_not_poll),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
