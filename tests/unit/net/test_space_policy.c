/* The rules of the policy for space, and a model of a log-structured store that follows them under uniform overwrites. */
#include "net/cluster/space_policy.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "net/cluster/trash_room.h"

#define CAPACITY      ((uint64_t)10 << 40)
#define HOUR_MS       UINT64_C(3600000)
#define WEEK_MS       (7 * 24 * HOUR_MS)
#define DAYS          120u
#define STEPS_PER_DAY 10u
#define STEPS         (DAYS * STEPS_PER_DAY)
#define BATCH         0.001 /* that the model cleans at a time */

static struct space_state with_room(double share)
{
    return (struct space_state){.room_bytes = (uint64_t)(share * (double)CAPACITY), .capacity_bytes = CAPACITY};
}

static void the_trash_shrinks_with_the_room(void **state)
{
    (void)state;
    assert_int_equal(space_retention_ms(with_room(0.11), HOUR_MS, WEEK_MS), WEEK_MS);
    assert_in_range(space_retention_ms(with_room(0.075), HOUR_MS, WEEK_MS), 12 * HOUR_MS, 14 * HOUR_MS);
    assert_int_equal(space_retention_ms(with_room(0.04), HOUR_MS, WEEK_MS), HOUR_MS);
    assert_int_equal(space_retention_ms((struct space_state){.room_bytes = UINT64_MAX}, HOUR_MS, WEEK_MS), WEEK_MS);
    assert_true(space_release_bytes(with_room(0.075)) >= 1u << 30);
}

static uint64_t trash_kept_ms(double room_share, const struct pin_watches *pins)
{
    return space_retention_ms(trash_room_state(with_room(room_share), pins), HOUR_MS, WEEK_MS);
}

static void a_large_store_keeps_its_trash_while_the_room_lasts(void **state)
{
    struct pin_watches pins = {0};

    (void)state;
    assert_int_equal(trash_kept_ms(0.02, &pins), WEEK_MS);
    assert_int_equal(trash_kept_ms(0.004, &pins), HOUR_MS);
    pin_watch_update(&pins.newest, 5, with_room(0.05).room_bytes);
    assert_int_equal(trash_kept_ms(0.02, &pins), WEEK_MS);
    pin_watch_update(&pins.newest, 9, with_room(0.05).room_bytes);
    assert_int_equal(trash_kept_ms(0.04, &pins), WEEK_MS);
    assert_int_equal(trash_kept_ms(0.02, &pins), HOUR_MS);
}

static void a_pin_that_stays_gets_only_a_part_of_the_room(void **state)
{
    struct pin_watches pins = {0};

    (void)state;
    pin_watch_update(&pins.oldest, 5, with_room(0.2).room_bytes);
    pins.newest = pins.oldest;
    assert_int_equal(space_cleaning_terms(with_room(0.11), &pins, CAPACITY / 2).spared_through, 0);
    assert_int_equal(space_cleaning_terms(with_room(0.07), &pins, CAPACITY / 2).spared_through, 5);
    pin_watch_update(&pins.newest, 9, with_room(0.09).room_bytes);
    assert_int_equal(space_cleaning_terms(with_room(0.09), &pins, CAPACITY / 2).spared_through, 5);
    assert_int_equal(space_cleaning_terms(with_room(0.02), &pins, CAPACITY / 2).spared_through, 9);
    pins.oldest_age_s = 30 * 86400;
    assert_int_equal(space_cleaning_terms(with_room(0.2), &pins, CAPACITY / 2).spared_through, 5);
}

/* Sizes are shares of the capacity.  What was written in one step ages together, so the oldest is always the emptiest. */
struct model {
    double stored[STEPS + 1], live[STEPS + 1];
    uint32_t oldest, now, pin;
    double stored_sum, live_sum, pinned, copied;
    struct pin_watches pins;
};

static double room_of(const struct model *m)
{
    return 1 - m->stored_sum - m->pinned;
}

static bool clean_batch(struct model *m)
{
    struct space_state space = with_room(fmax(room_of(m), 0));
    uint64_t own_bytes = with_room(m->stored_sum).room_bytes;

    pin_watch_update(&m->pins.oldest, m->pin, space.room_bytes);
    m->pins.newest = m->pins.oldest;
    struct cleaning_terms terms = space_cleaning_terms(space, &m->pins, own_bytes);
    double allowed = (double)terms.space.room_bytes / (double)CAPACITY * space_waste_per_room(terms.space, own_bytes);

    if (terms.spared_through != 0 || m->stored_sum - m->live_sum <= allowed || m->oldest == m->now)
        return false;
    double freed = fmin(m->stored[m->oldest], BATCH);
    double moved = freed * m->live[m->oldest] / m->stored[m->oldest];

    m->stored[m->oldest] -= freed;
    m->live[m->oldest] -= moved;
    m->stored[m->now] += moved;
    m->live[m->now] += moved;
    m->stored_sum += moved - freed;
    m->copied += moved;
    if (m->oldest < m->pin)
        m->pinned += freed;
    if (freed < BATCH || m->stored[m->oldest] == 0)
        m->oldest++;
    return true;
}

/* Returns the bytes written for each byte in the second half of the days, or 0 if the store has become full. */
static double amplification(double fill, double daily_share, bool pins_nightly)
{
    static struct model m;
    double step_share = daily_share / STEPS_PER_DAY;

    m = (struct model){.stored = {fill}, .live = {fill}, .stored_sum = fill, .live_sum = fill};
    for (m.now = 1; m.now <= STEPS; m.now++) {
        if (pins_nightly && m.now % STEPS_PER_DAY == 1) {
            m.pin = m.now;
            m.pinned = 0;
        }
        if (m.now == STEPS / 2)
            m.copied = 0;
        for (uint32_t i = m.oldest; i < m.now; i++)
            m.live[i] *= 1 - step_share;
        m.stored[m.now] = fill * step_share;
        m.live[m.now] = fill * step_share;
        m.stored_sum += fill * step_share;
        while (clean_batch(&m))
            continue;
        if (room_of(&m) < 0)
            return 0;
    }
    return 1 + m.copied / (fill * daily_share * DAYS / 2);
}

/* Solves fill = (v - 1) / ln v for the live share v of what a greedy cleaner takes when it uses all space. */
static double greedy_bound(double fill)
{
    double v = 0;

    for (int i = 0; i < 1000; i++)
        v = exp((v - 1) / fill);
    return 1 / (1 - v);
}

static void cleaning_costs_at_most_half_more_than_the_greedy_bound(void **state)
{
    (void)state;
    for (int percent = 50; percent <= 90; percent += 10) {
        double fill = percent / 100.0;
        double cost = amplification(fill, 0.1, false);

        print_message("%d %% full: %.2f, and the bound is %.2f\n", percent, cost, greedy_bound(fill));
        assert_true(cost >= 1 && cost <= 1.5 * greedy_bound(fill));
    }
}

static void nightly_pins_never_fill_the_store(void **state)
{
    static const struct {
        double fill, daily_share;
    } loads[] = {{0.75, 0.02}, {0.7, 0.04}, {0.55, 0.1}};

    (void)state;
    for (size_t i = 0; i < sizeof loads / sizeof *loads; i++) {
        double cost = amplification(loads[i].fill, loads[i].daily_share, true);

        print_message("%.2f full, %.2f a day: %.2f\n", loads[i].fill, loads[i].daily_share, cost);
        assert_true(cost >= 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_trash_shrinks_with_the_room),
        cmocka_unit_test(a_large_store_keeps_its_trash_while_the_room_lasts),
        cmocka_unit_test(a_pin_that_stays_gets_only_a_part_of_the_room),
        cmocka_unit_test(cleaning_costs_at_most_half_more_than_the_greedy_bound),
        cmocka_unit_test(nightly_pins_never_fill_the_store),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
