/* The rules by which a disk is judged, tick by tick. */
#include "net/sys/disk_health.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "net/sys/disk_speed.h"

struct disk {
    struct disk_health health;
    struct disk_sample sample;
};

/* Calls step(), if there is one, before each tick. */
static enum disk_state run(struct disk *d, uint32_t ms, void (*step)(struct disk_sample *s))
{
    for (; ms > 0; ms -= DISK_TICK_MS) {
        if (step != NULL)
            step(&d->sample);
        disk_health_tick(&d->health, &d->sample);
    }
    return d->health.status.state;
}

static void probe_passes(struct disk_sample *s)
{
    s->probe.call = 0;
    s->probe.errors = 0;
    s->probe.passed++;
}

static void probe_fails(struct disk_sample *s)
{
    s->probe.errors++;
    s->probe.error = EROFS;
    s->probe.failed = DISK_IO_WRITE;
}

static void a_flush_completes(struct disk_sample *s)
{
    s->io[DISK_IO_FLUSH].begun++;
    s->io[DISK_IO_FLUSH].ended++;
}

static uint32_t time_to_recover(struct disk *d)
{
    uint32_t ms = DISK_TICK_MS;

    while (run(d, DISK_TICK_MS, probe_passes) != DISK_HEALTHY && ms <= DISK_HOLD_DOWN_MAX_MS)
        ms += DISK_TICK_MS;
    return ms;
}

static void real_io_that_hangs_stalls_and_then_fails_while_probes_pass(void **)
{
    for (enum disk_io io = DISK_IO_WRITE; io < DISK_IO_KINDS; io++) {
        struct disk d = {0};

        d.sample.io[io].begun = 1;
        assert_int_equal(run(&d, DISK_STALLED_MS, probe_passes), DISK_HEALTHY);
        assert_int_equal(run(&d, DISK_TICK_MS, probe_passes), DISK_STALLED);
        assert_int_equal(run(&d, DISK_FAILED_MS - DISK_STALLED_MS, probe_passes), DISK_FAILED);
        assert_int_equal(run(&d, DISK_HOLD_DOWN_MAX_MS, probe_passes), DISK_FAILED);
        assert_int_equal(d.health.status.io, io);
        disk_health_clear(&d.health);
        assert_int_equal(d.health.status.state, DISK_FAILED);
        d.sample.io[io].ended = 1;
        assert_int_equal(time_to_recover(&d), DISK_HOLD_DOWN_MIN_MS);
    }
}

static void a_stall_ends_as_soon_as_the_call_returns(void **)
{
    struct disk d = {.sample.probe = {.call = 7, .io = DISK_IO_READ}};

    assert_int_equal(run(&d, DISK_FAILED_MS, a_flush_completes), DISK_STALLED);
    assert_true(d.health.status.hangs);
    d.sample.probe.call++;
    assert_int_equal(run(&d, DISK_TICK_MS, NULL), DISK_HEALTHY);
    assert_false(d.health.status.hangs);
}

static void a_saturated_disk_is_healthy_until_one_call_is_overdue(void **)
{
    struct disk probe = {.sample.probe = {.call = 1, .io = DISK_IO_FLUSH}};
    struct disk real = {.sample = {.io[DISK_IO_FLUSH].begun = 1, .oldest = 3}};

    assert_int_equal(run(&probe, DISK_OVERDUE_MS, a_flush_completes), DISK_HEALTHY);
    assert_int_equal(run(&probe, DISK_TICK_MS, a_flush_completes), DISK_STALLED);
    assert_int_equal(run(&real, DISK_OVERDUE_MS, a_flush_completes), DISK_HEALTHY);
    assert_int_equal(run(&real, DISK_FAILED_MS, a_flush_completes), DISK_FAILED);
}

static void errors_count_only_in_a_row(void **)
{
    struct disk d = {.sample.io[DISK_IO_READ].errors = 1000};

    for (int i = 0; i < 5; i++) {
        assert_int_equal(run(&d, (DISK_PROBE_ERRORS_MAX - 1) * DISK_TICK_MS, probe_fails), DISK_HEALTHY);
        assert_int_equal(run(&d, DISK_TICK_MS, probe_passes), DISK_HEALTHY);
    }
    d.sample.io[DISK_IO_WRITE].errors = DISK_IO_ERRORS_MAX - 1;
    assert_int_equal(run(&d, DISK_TICK_MS, probe_passes), DISK_HEALTHY);
    d.sample.io[DISK_IO_WRITE].errors++;
    assert_int_equal(run(&d, DISK_TICK_MS, probe_passes), DISK_FAILED);
    assert_int_equal(d.health.status.error, EIO);
}

static void a_failed_disk_stays_so_until_it_passes_or_is_cleared(void **)
{
    struct disk d = {0};

    assert_int_equal(run(&d, DISK_PROBE_ERRORS_MAX * DISK_TICK_MS, probe_fails), DISK_FAILED);
    assert_int_equal(run(&d, 10 * DISK_HOLD_DOWN_MAX_MS, NULL), DISK_FAILED);
    assert_int_equal(d.health.status.error, EROFS);
    disk_health_clear(&d.health);
    assert_int_equal(run(&d, DISK_TICK_MS, NULL), DISK_HEALTHY);
    assert_int_equal(run(&d, DISK_TICK_MS, probe_fails), DISK_FAILED);
}

static void a_disk_that_flaps_is_held_down_for_longer(void **)
{
    uint32_t expected_ms = DISK_HOLD_DOWN_MIN_MS;
    struct disk d = {0};

    for (int i = 0; i < 40; i++) {
        run(&d, DISK_PROBE_ERRORS_MAX * DISK_TICK_MS, probe_fails);
        assert_int_equal(time_to_recover(&d), expected_ms);
        expected_ms = 2 * expected_ms < DISK_HOLD_DOWN_MAX_MS ? 2 * expected_ms : DISK_HOLD_DOWN_MAX_MS;
    }
    run(&d, DISK_RELAPSE_MS, probe_passes);
    run(&d, DISK_PROBE_ERRORS_MAX * DISK_TICK_MS, probe_fails);
    assert_int_equal(time_to_recover(&d), DISK_HOLD_DOWN_MIN_MS);
}

/* The speed after 5 s in which 8 flushes are always pending, and a call of the probe takes `probe_ticks`. */
static enum disk_speed speed_under_load(uint32_t flushes_per_tick, uint32_t probe_ticks)
{
    struct disk d = {.sample.io[DISK_IO_FLUSH].begun = 8};
    struct disk_speed_history history = {0};

    for (uint32_t tick = 0; tick < 5000 / DISK_TICK_MS; tick++) {
        for (uint32_t i = 0; i < flushes_per_tick; i++)
            a_flush_completes(&d.sample);
        d.sample.probe.call = 1 + tick / probe_ticks;
        disk_health_tick(&d.health, &d.sample);
        disk_speed_tick(&history, &d.health);
    }
    return history.speed;
}

static void a_saturated_disk_is_slow_only_if_the_probe_waits_too(void **)
{
    assert_int_equal(speed_under_load(8, 1), DISK_FAST);
    assert_int_equal(speed_under_load(2, 1), DISK_BUSY);
    assert_int_equal(speed_under_load(2, 2), DISK_SLOW);
}

static void a_slow_disk_recovers_after_its_load(void **)
{
    struct disk d = {0};
    struct disk_speed_history history = {0};
    enum disk_speed speeds[20000 / DISK_TICK_MS];

    for (uint32_t tick = 0; tick < 20000 / DISK_TICK_MS; tick++) {
        d.sample.probe.call = tick < 5000 / DISK_TICK_MS;
        disk_health_tick(&d.health, &d.sample);
        disk_speed_tick(&history, &d.health);
        speeds[tick] = history.speed;
    }
    assert_int_equal(speeds[6000 / DISK_TICK_MS], DISK_SLOW);
    assert_int_equal(speeds[7000 / DISK_TICK_MS], DISK_RECOVERING);
    assert_int_equal(speeds[14000 / DISK_TICK_MS], DISK_RECOVERING);
    assert_int_equal(speeds[15000 / DISK_TICK_MS], DISK_FAST);
}

/* The speed after 40 s with a probe in every 2 s.  The flushes of the probes whose bits are set in `slow` take 0.4 s. */
static enum disk_speed speed_after_flushes(uint32_t slow)
{
    struct disk_health idle = {0};
    struct disk_speed_history history = {0};

    for (int probe = 19; probe >= 0; probe--) {
        disk_speed_note_flush(&history, (slow >> probe & 1) != 0 ? 400 : 10);
        for (uint32_t tick = 0; tick < 2000 / DISK_TICK_MS; tick++)
            disk_speed_tick(&history, &idle);
    }
    return history.speed;
}

static void flushes_shorter_than_a_tick_count_if_they_stay_slow(void **)
{
    assert_int_equal(speed_after_flushes(0b1), DISK_FAST);
    assert_int_equal(speed_after_flushes(0b101), DISK_BUSY);
    assert_int_equal(speed_after_flushes(0b1111111'0'1111111), DISK_BUSY);
    assert_int_equal(speed_after_flushes(0b11111111), DISK_SLOW);
    assert_int_equal(speed_after_flushes(0b11111111'0000000), DISK_FAST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(real_io_that_hangs_stalls_and_then_fails_while_probes_pass),
        cmocka_unit_test(a_stall_ends_as_soon_as_the_call_returns),
        cmocka_unit_test(a_saturated_disk_is_healthy_until_one_call_is_overdue),
        cmocka_unit_test(a_saturated_disk_is_slow_only_if_the_probe_waits_too),
        cmocka_unit_test(a_slow_disk_recovers_after_its_load),
        cmocka_unit_test(flushes_shorter_than_a_tick_count_if_they_stay_slow),
        cmocka_unit_test(errors_count_only_in_a_row),
        cmocka_unit_test(a_failed_disk_stays_so_until_it_passes_or_is_cleared),
        cmocka_unit_test(a_disk_that_flaps_is_held_down_for_longer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
