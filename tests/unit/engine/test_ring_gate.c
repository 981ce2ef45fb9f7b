/* A load and a cut of one volume never overlap. */
#include <pthread.h>

#include "tests/unit/engine/unit.h"
#include "volume/engine/base/ring_gate.h"

static struct ring_gate gate;
static atomic_bool is_closed;

static void *close_gate(void *)
{
    ring_gate_close(&gate);
    is_closed = true;
    return NULL;
}

static bool admits(void)
{
    bool may_start = ring_gate_enter(&gate);

    ring_gate_leave(&gate);
    return may_start;
}

static void closing_waits_for_loads_and_admits_none(void **)
{
    pthread_t closer;

    assert_true(ring_gate_enter(&gate));
    assert_int_equal(pthread_create(&closer, NULL, close_gate, NULL), 0);
    while (admits())
        clock_sleep_ms(1);
    clock_sleep_ms(20);
    assert_false(is_closed);
    ring_gate_leave(&gate);
    assert_int_equal(pthread_join(closer, NULL), 0);
    ring_gate_close(&gate);
    ring_gate_open(&gate);
    assert_false(admits());
    ring_gate_open(&gate);
    assert_true(admits());
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(closing_waits_for_loads_and_admits_none)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
