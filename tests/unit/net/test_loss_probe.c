/* The score by which a link counts as lossy, on drawn sequences of trials. */
#include "net/loss_probe.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "net/sys/rand.h"

static uint64_t draws;

static bool passes(uint32_t loss_percent)
{
    return rand_mix64(++draws) % 100 >= loss_percent;
}

/* The loss applies to each direction.  A test that has ended is followed by the next. */
static void try_once(struct loss_score *s, uint32_t loss_percent)
{
    bool has_arrived = passes(loss_percent);

    if (!loss_score_add(s, has_arrived && passes(loss_percent) ? TRIAL_PASSED : TRIAL_LOST))
        *s = (struct loss_score){0};
}

static uint32_t trials_until(struct loss_score *s, bool is_lossy, uint32_t loss_percent, uint32_t limit)
{
    uint32_t count = 0;

    for (; count < limit && s->is_lossy != is_lossy; count++)
        try_once(s, loss_percent);
    return count;
}

static bool repeat(struct loss_score *s, enum trial_result result, uint32_t count)
{
    bool goes_on = true;

    while (count-- > 0 && goes_on)
        goes_on = loss_score_add(s, result);
    return goes_on;
}

static void light_loss_gets_no_verdict_in_a_day(void **)
{
    const uint32_t day = 86400000 / LOSS_PROBE_STEP_MS;
    struct loss_score s = {0};

    assert_int_equal(trials_until(&s, true, 5, day), day);
}

static void heavy_loss_gets_a_verdict_that_lasts_as_long(void **)
{
    const uint32_t rounds = 200, minute = 60000 / LOSS_PROBE_STEP_MS;
    uint32_t trials = 0;

    for (uint32_t i = 0; i < rounds; i++) {
        struct loss_score s = {0};

        trials += trials_until(&s, true, 30, minute);
        assert_int_equal(trials_until(&s, false, 30, minute), minute);
        assert_in_range(trials_until(&s, false, 0, minute), 1, 5000 / LOSS_PROBE_STEP_MS);
    }
    assert_in_range(trials / rounds, 1, 4000 / LOSS_PROBE_STEP_MS);
}

static void a_sound_link_ends_the_test_at_once(void **)
{
    struct loss_score s = {0};

    assert_false(repeat(&s, TRIAL_PASSED, 5));
}

static void one_interruption_is_no_loss_however_long(void **)
{
    struct loss_score s = {0};
    uint32_t count = 0;

    for (; count < 100 && loss_score_add(&s, TRIAL_LOST); count++)
        assert_false(s.is_lossy);
    assert_in_range(count, 10, 99);
}

static void a_link_that_is_down_every_other_second_is_lossy(void **)
{
    struct loss_score s = {0};

    for (int i = 0; i < 3; i++)
        assert_true(repeat(&s, TRIAL_LOST, 10) && repeat(&s, TRIAL_PASSED, 10));
    assert_true(s.is_lossy);
}

static void a_long_queue_is_no_loss(void **)
{
    struct loss_score s = {0};

    for (int i = 0; i < 100; i++) {
        (void)repeat(&s, TRIAL_LOST, 10);
        assert_false(s.is_lossy);
        (void)repeat(&s, TRIAL_LATE, 1);
    }
}

static void lost_connection_requests_alone_are_no_verdict(void **)
{
    struct loss_probe p = {.is_running = true, .score.is_lossy = true};

    loss_probe_note_call(&p, 1000);
    loss_probe_note_call(&p, 1);
    assert_false(loss_probe_has_verdict(&p));
    loss_probe_note_call(&p, 210);
    assert_true(loss_probe_has_verdict(&p));
    for (int i = 0; i < 20; i++)
        loss_probe_note_call(&p, 1);
    loss_probe_step(&p, 1);
    assert_false(p.is_running || loss_probe_has_verdict(&p));
}

static void calls_on_a_long_link_are_not_slow(void **)
{
    struct loss_probe p = {.is_running = true, .score.is_lossy = true, .trip_ms = 200};

    for (int i = 0; i < 10; i++)
        loss_probe_note_call(&p, 250);
    assert_false(loss_probe_has_verdict(&p));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(light_loss_gets_no_verdict_in_a_day),
        cmocka_unit_test(heavy_loss_gets_a_verdict_that_lasts_as_long),
        cmocka_unit_test(a_sound_link_ends_the_test_at_once),
        cmocka_unit_test(one_interruption_is_no_loss_however_long),
        cmocka_unit_test(a_link_that_is_down_every_other_second_is_lossy),
        cmocka_unit_test(a_long_queue_is_no_loss),
        cmocka_unit_test(calls_on_a_long_link_are_not_slow),
        cmocka_unit_test(lost_connection_requests_alone_are_no_verdict),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
