/* Tests a disk's I/O budget on a clock that advances only by sleeping, the scheduling of scrubs, and the scrub state file. */
#include "net/sys/clock.h"
#include "tests/unit/engine/unit.h"
#include "volume/base/budget.h"
#include "volume/engine/core/store_internal.h"
#include "volume/maintenance/scrub_state.h"

#define MB (1ull << 20)

static _Atomic uint64_t now_ms = 1000000;

static uint64_t read_clock(void *)
{
    return now_ms * 1000000;
}

static void move_clock(void *, uint64_t ms)
{
    now_ms += ms;
}

static int two_dirs(void **state)
{
    struct fixture *f = *state = fixture_new("budget", 0);
    char *second = tmpdir_path(f->dir, "second");

    f->o.dirs[f->o.dir_count++] = second;
    engine_open(&f->e, &f->o, 1);
    free(second);
    return 0;
}

static void dirs_of_one_disk_share_a_fixed_rate(void **state)
{
    struct fixture *f = *state;
    uint64_t began_ms = now_ms;
    struct budget *b;

    assert_int_equal(budget_new(f->e.store, 10 * MB, &b), 0);
    for (uint32_t i = 0; i < 1000; i++) {
        assert_int_equal(budget_spend(b, i % 2, (enum budget_use)(i % 3), MB / 10), 0);
        now_ms += 4; /* the work */
    }
    assert_in_range(now_ms - began_ms, 9700, 10100);
    budget_stop(b);
    assert_int_equal(budget_spend(b, 0, BUDGET_REPAIR, UINT64_MAX), DFS_EUNAVAILABLE);
    budget_free(b);
}

static void without_a_cap_an_idle_disk_delays_nothing(void **state)
{
    struct fixture *f = *state;
    uint64_t began_ms = now_ms;
    struct budget *b;

    assert_int_equal(budget_new(f->e.store, 0, &b), 0);
    assert_int_equal(budget_spend(b, 0, BUDGET_SCRUB, 1000 * MB), 0);
    assert_int_equal(now_ms, began_ms);
    budget_free(b);
}

/* All were scrubbed at once, as after the first start. */
static void passes_are_spread_and_none_is_late(void **)
{
    enum { VOLUMES = 100, PERIOD = 10000, TENTHS = 30 };
    uint64_t read_in[TENTHS] = {0}, total = 0;
    struct scrub_state l = {0};

    for (uint32_t i = 0; i < VOLUMES; i++)
        total += scrub_state_entry(&l, i * 37 % VOLUMES + 1)->dat_bytes = (i % 7 + 1) * MB;
    for (uint64_t ms = 0; ms < TENTHS * PERIOD / 10; ms++) {
        struct scrub_schedule schedule = {0};

        for (uint32_t i = 0; i < VOLUMES; i++)
            scrub_schedule_see(&schedule, &l.entries[i]);
        assert_true(ms - schedule.oldest->scrubbed_ms < PERIOD);
        assert_false(scrub_schedule_is_due(&schedule, 0, ms));
        if (scrub_schedule_is_due(&schedule, PERIOD, ms)) {
            scrub_state_entry(&l, schedule.oldest->volume_id)->scrubbed_ms = ms;
            read_in[ms * 10 / PERIOD] += schedule.oldest->dat_bytes;
        }
    }
    for (size_t i = 0; i < TENTHS; i++)
        assert_in_range(read_in[i], total / 11, total / 6);
    free(l.entries);
}

static void a_damaged_scrub_state_counts_as_none(void **)
{
    struct scrub_state l = {0};
    uint8_t *file;
    size_t n;

    *scrub_state_entry(&l, 9) = (struct scrub_entry){9, .scrubbed_ms = 5, .changed_ns = 6, .part_due_ms = 77};
    scrub_state_entry(&l, 4)->scrubbed_ms = 3;
    file = scrub_state_encode(&l, &n);
    l.count = 0;
    for (size_t at = 0; at < n; at++) {
        assert_int_equal(scrub_state_decode(bytes_of(file, at), &l), DFS_ECORRUPT);
        file[at] ^= 1;
        assert_int_equal(scrub_state_decode(bytes_of(file, n), &l), DFS_ECORRUPT);
        file[at] ^= 1;
    }
    assert_int_equal(scrub_state_decode(bytes_of(file, n), &l), 0);
    assert_true(l.count == 2 && l.entries[0].scrubbed_ms == 3 && l.entries[0].all_due_ms == 0);
    assert_true(l.entries[1].volume_id == 9 && l.entries[1].changed_ns == 6 && l.entries[1].all_due_ms != 0);
    free(file);
    free(l.entries);
}

static void corrupt_records_are_saved_and_rechecked(void **)
{
    const struct scrub_report report = {.corrupt = 20, .corrupt_keys = {1, 2, 3, 4, 5, 6, 7, UINT64_MAX}};
    struct scrub_state l = {0};
    size_t n;

    scrub_state_entry(&l, 4)->report = report;
    scrub_state_entry(&l, 5)->scrubbed_ms = 3;
    scrub_state_entry(&l, 9)->report = report;
    uint8_t *file = scrub_state_encode(&l, &n);
    l.count = 0;
    assert_int_equal(scrub_state_decode(bytes_of(file, n), &l), 0);
    assert_int_equal(l.count, 3);
    assert_memory_equal(&l.entries[0].report, &report, sizeof report);
    assert_memory_equal(&l.entries[2].report, &report, sizeof report);
    assert_true(l.entries[0].all_due_ms != 0 && l.entries[0].part.bits[0] == UINT64_MAX);
    assert_true(l.entries[1].all_due_ms == 0 && l.entries[1].report.corrupt == 0);
    free(file);
    free(l.entries);
}

int main(void)
{
    static const struct clock_ops clock = {read_clock, read_clock, move_clock, NULL};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(dirs_of_one_disk_share_a_fixed_rate, two_dirs, fixture_free),
        cmocka_unit_test_setup_teardown(without_a_cap_an_idle_disk_delays_nothing, two_dirs, fixture_free),
        cmocka_unit_test(passes_are_spread_and_none_is_late),
        cmocka_unit_test(a_damaged_scrub_state_counts_as_none),
        cmocka_unit_test(corrupt_records_are_saved_and_rechecked),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    clock_set_ops(&clock);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
