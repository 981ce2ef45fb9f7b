/* The rules of the policy for space, and a model of a log-structured store that follows them under uniform overwrites. */
#include "net/cluster/space_policy.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "net/cluster/pin_budget.h"
#include "net/cluster/trash_room.h"

#define CAPACITY      ((uint64_t)10 << 40)
#define HOUR_MS       UINT64_C(3600000)
#define WEEK_MS       (7 * 24 * HOUR_MS)
#define DAYS          120u
#define STEPS_PER_DAY 10u
#define STEPS         (DAYS * STEPS_PER_DAY)
#define BATCH         0.001 /* that the model cleans at a time */
#define LENDABLE      0.006 /* of the default reserve of a large disk */

static struct space_state with_room(double share)
{
    return (struct space_state){.room_bytes = (uint64_t)(share * (double)CAPACITY), .capacity_bytes = CAPACITY};
}

static void the_trash_shrinks_with_the_room(void **)
{
    assert_int_equal(space_retention_ms(with_room(0.11), HOUR_MS, WEEK_MS), WEEK_MS);
    assert_in_range(space_retention_ms(with_room(0.075), HOUR_MS, WEEK_MS), 12 * HOUR_MS, 14 * HOUR_MS);
    assert_int_equal(space_retention_ms(with_room(0.04), HOUR_MS, WEEK_MS), HOUR_MS);
    assert_int_equal(space_retention_ms((struct space_state){.room_bytes = UINT64_MAX}, HOUR_MS, WEEK_MS), WEEK_MS);
    assert_true(space_release_bytes(with_room(0.075)) >= 1u << 30);
}

static uint64_t trash_kept_ms(double room_share, const struct pin_terms *pins)
{
    return space_retention_ms(trash_room_state(with_room(room_share), pins, 0), HOUR_MS, WEEK_MS);
}

static void a_trash_yields_only_to_a_repair_that_it_can_help(void **)
{
    struct space_state space = with_room(0.1);
    const struct pin_terms none = {0};

    space.awaited_bytes = CAPACITY / 5;
    assert_int_equal(space_retention_ms(trash_room_state(space, &none, CAPACITY / 10), HOUR_MS, WEEK_MS), HOUR_MS);
    assert_int_equal(space_retention_ms(trash_room_state(space, &none, CAPACITY / 40), HOUR_MS, WEEK_MS), WEEK_MS);
    space.awaited_bytes = space.room_bytes;
    assert_int_equal(space_retention_ms(trash_room_state(space, &none, CAPACITY / 10), HOUR_MS, WEEK_MS), WEEK_MS);
}

/* ---- pins ---- */

static struct pin_budget budget;
static struct space_sample sample;

static int reset(void **)
{
    pin_budget_release(&budget);
    sample = (struct space_sample){0};
    return 0;
}

/* Reports that room, late enough to include all copies. */
static void report(double room_share)
{
    sample.space = with_room(room_share);
    sample.now_ms += PIN_BUDGET_LAG_MS;
    pin_budget_observe(&budget, &sample);
}

/* The snapshots have the checkpoints from `first` to `last`, after one at `lasting` unless that is 0. */
static void set_pins(uint32_t lasting, uint32_t first, uint32_t last)
{
    struct budget_pin *pins = calloc(last + 2 - first, sizeof *pins);
    uint32_t count = 0;

    assert_non_null(pins);
    if (lasting != 0)
        pins[count++] = (struct budget_pin){.checkpoint = lasting, .series = 1};
    for (uint32_t i = first; i <= last; i++)
        pins[count++] = (struct budget_pin){.checkpoint = i, .series = 1, .created_s = sample.wall_s};
    pin_budget_set_pins(&budget, &pins, count);
}

static uint64_t spared_at(double room_share)
{
    report(room_share);
    return space_cleaning_terms(sample.space, &budget.terms, CAPACITY / 2).spared_through;
}

static void a_large_store_keeps_its_trash_while_the_room_lasts(void **)
{
    assert_int_equal(trash_kept_ms(0.02, &budget.terms), WEEK_MS);
    assert_int_equal(trash_kept_ms(0.004, &budget.terms), HOUR_MS);
    report(0.05);
    set_pins(0, 5, 5);
    assert_int_equal(trash_kept_ms(0.02, &budget.terms), WEEK_MS);
    set_pins(0, 9, 9);
    assert_int_equal(trash_kept_ms(0.04, &budget.terms), WEEK_MS);
    assert_int_equal(trash_kept_ms(0.02, &budget.terms), HOUR_MS);
}

static void a_pin_that_stays_gets_only_a_part_of_the_room(void **)
{
    report(0.2);
    set_pins(0, 5, 5);
    assert_int_equal(spared_at(0.11), 0);
    assert_int_equal(spared_at(0.07), 5);
    sample.wall_s = 86400;
    set_pins(5, 9, 9);
    assert_int_equal(spared_at(0.09), 5);
    assert_int_equal(spared_at(0.02), 9);
    sample.wall_s *= 8;
    assert_int_equal(spared_at(0.2), 5);
}

static void the_cleaner_gets_half_of_the_room_once_a_pin_has_gone(void **)
{
    report(0.2);
    set_pins(0, 1, 0);
    set_pins(0, 5, 6);
    assert_int_equal(spared_at(0.11), 6);
    set_pins(0, 6, 6);
    assert_int_equal(spared_at(0.11), 0);
    assert_int_equal(spared_at(0.09), 6);
}

static void a_backup_does_not_show_that_snapshots_go(void **)
{
    struct budget_pin *backup = calloc(1, sizeof *backup);

    assert_non_null(backup);
    backup->checkpoint = 2;
    report(0.2);
    set_pins(0, 1, 0);
    pin_budget_set_pins(&budget, &backup, 1);
    set_pins(0, 5, 5);
    assert_int_equal(spared_at(0.11), 5);
}

static void the_clients_get_their_share_of_what_they_can_write(void **)
{
    sample.unusable_bytes = CAPACITY / 10;
    report(0.2);
    set_pins(0, 5, 5);
    assert_int_equal(spared_at(0.16), 0);
    assert_int_equal(spared_at(0.14), 5);
}

static void no_copy_takes_the_last_megabytes(void **)
{
    double mib = (double)(1u << 20) / (double)CAPACITY;

    report(5 * mib);
    set_pins(0, 5, 5);
    assert_int_equal(spared_at(5 * mib), 0);
    assert_int_equal(spared_at(3 * mib), 5);
}

static void a_rotation_that_frees_nothing_permits_no_further_copies(void **)
{
    report(0.2);
    set_pins(0, 1, 12);
    report(0.09);
    for (uint32_t first = 2; first <= 12; first++) {
        set_pins(0, first, first + 11);
        assert_true(spared_at(0.09) >= 12);
    }
}

static void a_new_holder_counts_what_the_pins_keep_as_spent(void **)
{
    sample.pinned_bytes = CAPACITY / 8;
    report(0.1);
    set_pins(0, 5, 5);
    assert_int_equal(spared_at(0.1), 5);
    assert_int_equal(spared_at(0.12), 0);
}

static void cleaners_share_the_room_until_the_report_has_their_copies(void **)
{
    report(0.2);
    set_pins(0, 5, 5);
    pin_budget_spend(&budget, CAPACITY / 50, CAPACITY / 5);
    assert_int_equal(budget.terms.spared_through, 0);
    pin_budget_spend(&budget, CAPACITY / 100, CAPACITY / 5);
    assert_int_equal(budget.terms.spared_through, 5);
    assert_int_equal(spared_at(0.17), 0);
}

static void the_reserve_is_lent_once_and_only_for_pins_that_rotate(void **)
{
    sample.lendable_bytes = CAPACITY / 200;
    report(0);
    set_pins(1, 5, 6);
    assert_int_equal(spared_at(0), 6);
    set_pins(1, 6, 7);
    assert_int_equal(spared_at(0), 1);
    pin_budget_spend(&budget, sample.lendable_bytes, CAPACITY);
    set_pins(1, 7, 8);
    assert_int_equal(spared_at(0), 8);
    set_pins(1, 8, 9);
    assert_int_equal(budget.terms.spared_through, 9);
    assert_int_equal(spared_at(0), 1);
}

/* ---- the model ---- */

/* Sizes are shares of the capacity.  What was written in one step ages together, so the oldest is always the emptiest. */
struct model {
    double stored[STEPS + 1], live[STEPS + 1];
    uint32_t oldest, now;
    uint32_t day, kept_pins; /* each day begins with a pin, whose checkpoint is the number of the day */
    double pinned_until[2 * DAYS];
    double stored_sum, live_sum, pinned, copied;
};

static double room_of(const struct model *m)
{
    return 1 - m->stored_sum - m->pinned;
}

static bool clean_batch(struct model *m)
{
    uint64_t own_bytes = with_room(m->stored_sum).room_bytes;
    uint32_t born = (m->oldest + STEPS_PER_DAY - 1) / STEPS_PER_DAY + 1;

    sample.lendable_bytes = with_room(fmax(room_of(m) + LENDABLE, 0)).room_bytes;
    report(fmax(room_of(m), 0));
    struct cleaning_terms terms = space_cleaning_terms(sample.space, &budget.terms, own_bytes);
    double allowed = (double)terms.space.room_bytes / (double)CAPACITY * space_waste_per_room(terms.space, own_bytes);

    if (born <= terms.spared_through || m->stored_sum - m->live_sum <= allowed || m->oldest == m->now)
        return false;
    double freed = fmin(m->stored[m->oldest], BATCH);
    double moved = freed > 0 ? freed * m->live[m->oldest] / m->stored[m->oldest] : 0;

    m->stored[m->oldest] -= freed;
    m->live[m->oldest] -= moved;
    m->stored[m->now] += moved;
    m->live[m->now] += moved;
    m->stored_sum += moved - freed;
    m->copied += moved;
    if (terms.is_advance)
        pin_budget_spend(&budget, with_room(moved).room_bytes, own_bytes);
    if (m->kept_pins > 0 && born <= m->day) {
        m->pinned += freed;
        m->pinned_until[m->day + m->kept_pins] += freed;
    }
    if (freed < BATCH || m->stored[m->oldest] == 0)
        m->oldest++;
    return true;
}

static void begin_day(struct model *m)
{
    m->day++;
    m->pinned -= m->pinned_until[m->day];
    if (m->kept_pins > 0)
        set_pins(0, m->day + 1 - (uint32_t)min_u64(m->kept_pins, m->day), m->day);
}

/* Overwrites that share of the live data, or as much as there is room for.  Returns whether all of it did fit. */
static bool overwrite(struct model *m, double share)
{
    double written = fmin(m->live_sum * share, fmax(room_of(m), 0));

    for (uint32_t i = m->oldest; i < m->now; i++)
        m->live[i] *= 1 - written / m->live_sum;
    m->stored[m->now] = written;
    m->live[m->now] = written;
    m->stored_sum += written;
    return written >= m->live_sum * share;
}

struct load {
    double fill, daily_share;
    uint32_t kept_pins;
    bool has_burst; /* it fills the store on the first day, and writes may fail in the first half of the days */
};

/* Returns the bytes written for each byte in the second half of the days, or 0 if a write has failed. */
static double amplification(struct load load)
{
    static struct model m;
    double fill = load.fill;

    reset(NULL);
    set_pins(0, 1, 0);
    m = (struct model){.stored = {fill}, .live = {fill}, .stored_sum = fill, .live_sum = fill, .kept_pins = load.kept_pins};
    for (m.now = 1; m.now <= STEPS; m.now++) {
        bool may_fail = load.has_burst && m.now < STEPS / 2;
        bool is_burst = load.has_burst && m.now == 1;

        if (m.now % STEPS_PER_DAY == 1)
            begin_day(&m);
        if (m.now == STEPS / 2)
            m.copied = 0;
        if (!overwrite(&m, is_burst ? 1 : load.daily_share / STEPS_PER_DAY) && !may_fail)
            return 0;
        while (clean_batch(&m))
            continue;
    }
    return 1 + m.copied / (fill * load.daily_share * DAYS / 2);
}

/* Solves fill = (v - 1) / ln v for the live share v of what a greedy cleaner takes when it uses all space. */
static double greedy_bound(double fill)
{
    double v = 0;

    for (int i = 0; i < 1000; i++)
        v = exp((v - 1) / fill);
    return 1 / (1 - v);
}

static void cleaning_costs_at_most_half_more_than_the_greedy_bound(void **)
{
    for (int percent = 50; percent <= 90; percent += 10) {
        double fill = percent / 100.0;
        double cost = amplification((struct load){.fill = fill, .daily_share = 0.1});

        print_message("%d %% full: %.2f, and the bound is %.2f\n", percent, cost, greedy_bound(fill));
        assert_true(cost >= 1 && cost <= 1.5 * greedy_bound(fill));
    }
}

static void nightly_pins_never_fill_the_store(void **)
{
    static const struct load loads[] = {
        {0.75, 0.02, 1, false},  {0.7, 0.04, 1, false}, {0.55, 0.1, 1, false}, {0.5, 0.02, 7, false},
        {0.5, 0.005, 24, false}, {0.7, 0.03, 1, true},  {0.8, 0.01, 1, true},  {0.6, 0.01, 7, true},
    };

    for (size_t i = 0; i < sizeof loads / sizeof *loads; i++) {
        double cost = amplification(loads[i]);

        print_message("%.2f full, %.3f a day, %u pins: %.2f\n", loads[i].fill, loads[i].daily_share, loads[i].kept_pins, cost);
        assert_true(cost >= 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_trash_shrinks_with_the_room),
        cmocka_unit_test(a_trash_yields_only_to_a_repair_that_it_can_help),
        cmocka_unit_test_setup(a_large_store_keeps_its_trash_while_the_room_lasts, reset),
        cmocka_unit_test_setup(a_pin_that_stays_gets_only_a_part_of_the_room, reset),
        cmocka_unit_test_setup(the_cleaner_gets_half_of_the_room_once_a_pin_has_gone, reset),
        cmocka_unit_test_setup(a_backup_does_not_show_that_snapshots_go, reset),
        cmocka_unit_test_setup(the_clients_get_their_share_of_what_they_can_write, reset),
        cmocka_unit_test_setup(no_copy_takes_the_last_megabytes, reset),
        cmocka_unit_test_setup(a_rotation_that_frees_nothing_permits_no_further_copies, reset),
        cmocka_unit_test_setup(a_new_holder_counts_what_the_pins_keep_as_spent, reset),
        cmocka_unit_test_setup(cleaners_share_the_room_until_the_report_has_their_copies, reset),
        cmocka_unit_test_setup(the_reserve_is_lent_once_and_only_for_pins_that_rotate, reset),
        cmocka_unit_test(cleaning_costs_at_most_half_more_than_the_greedy_bound),
        cmocka_unit_test(nightly_pins_never_fill_the_store),
    };

    return cmocka_run_group_tests(tests, NULL, reset);
}
