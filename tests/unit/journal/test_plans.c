/* Snapshot plans without a process: a root, a clock, and a holder that carries out what each review requests. */
#include "tests/unit/bench/unit.h"

#include <time.h>

#include "gateway/journal/pin_scope.h"
#include "gateway/journal/plan_review.h"
#include "needle/array.h"
#include "needle/err.h"

#define HOUR_S     UINT64_C(3600)
#define DAY_S      (24 * HOUR_S)
#define NEW_YEAR_S UINT64_C(1830297600) /* of 2028, which is a leap year and begins on a Saturday */
#define SCOPES_MAX 1200u
#define TAKEN_MAX  20000u

static struct journal_root root;
static struct plan_scope scopes[SCOPES_MAX];
static uint32_t scope_count;
static uint64_t now_s, known_s;
static bool fails_to_pin;
static struct journal_request requests[2 * JOURNAL_PINS_MAX];
static uint32_t request_count;

static void begin(enum journal_kind kind, uint32_t subvolumes)
{
    journal_root_release(&root);
    root = (struct journal_root){.id = 1, .kind = kind, .manifest.fid.volume_id = 1};
    root.pins.v = calloc(JOURNAL_PINS_MAX, sizeof *root.pins.v);
    scope_count = subvolumes + 1;
    for (uint32_t i = 0; i < scope_count; i++)
        scopes[i] = (struct plan_scope){.id = i};
    now_s = known_s = NEW_YEAR_S;
    fails_to_pin = false;
}

static struct snapshot_plan parsed(const char *text, uint64_t scope)
{
    struct snapshot_plan plan = {.scope = scope};

    assert_true(plan_parse(text, &plan));
    return plan;
}

static void set_plan(const char *text, uint64_t scope)
{
    struct snapshot_plan plan = parsed(text, scope);

    assert_int_equal(plan_table_set(&root.plans, &plan, now_s), 0);
}

static bool fits(const char *text, uint64_t scope, uint64_t subvolumes)
{
    struct snapshot_plan plan = parsed(text, scope);
    char why[PLAN_WHY_MAX];

    return plan_fits(&root, &plan, subvolumes, why);
}

static void add_pin(const char *name, uint64_t tag)
{
    struct journal_pin *pin = &root.pins.v[root.pins.count++];

    *pin = (struct journal_pin){.tag = tag};
    snprintf(pin->name, sizeof pin->name, "%s", name);
}

static uint64_t certain_s(void *, uint64_t)
{
    return min_u64(known_s, now_s);
}

static void note_request(void *, const struct journal_request *request, bool)
{
    requests[request_count++] = *request;
}

/* Returns how many snapshots it has taken. */
static uint32_t review_once(uint32_t drop_count)
{
    struct plan_review r = {.root = &root,
                            .scopes = scopes,
                            .scope_count = scope_count,
                            .now_s = now_s,
                            .certain_s = certain_s,
                            .drop_count = drop_count,
                            .request = note_request};
    uint32_t taken = 0;

    request_count = 0;
    plan_table_age(&root.plans, now_s);
    assert_int_equal(plan_review_run(&r), 0);
    root.plans.summary = r.summary;
    for (const struct journal_request *q = requests; q < requests + request_count; q++) {
        const struct journal_pin *pin = q->kind == JOURNAL_REQUEST_UNPIN ? journal_pins_find(&root.pins, q->name) : NULL;

        if (pin != NULL) {
            assert_int_equal(pin->tag, q->value);
            ARRAY_REMOVE(root.pins.v, root.pins.count, (size_t)(pin - root.pins.v));
        } else if (!fails_to_pin) {
            add_pin(q->name, q->value);
            taken++;
        }
    }
    if (r.ended_scope != 0)
        set_plan("none", r.ended_scope);
    return taken;
}

/* As the gateway of an idle disk, it looks only when the summary says so. */
static uint32_t settle(void)
{
    uint32_t taken = 0;

    for (uint32_t i = 0; i < 4 && plan_summary_needs_review(&root.plans.summary, now_s); i++)
        taken += review_once(0);
    assert_true(fails_to_pin || !plan_summary_needs_review(&root.plans.summary, now_s));
    return taken;
}

static void pass(uint64_t steps, uint64_t step_s)
{
    while (steps-- > 0) {
        known_s = now_s += step_s;
        settle();
    }
}

/* The next holder has only what the root stores. */
static void fail_over(void)
{
    struct journal_root next;
    struct bytes needle;

    assert_int_equal(journal_root_encode(&root, &needle), 0);
    assert_int_equal(journal_root_decode(needle, &next), 0);
    free((void *)(uintptr_t)needle.p);
    next.pins = root.pins;
    root.pins = (struct journal_pins){0};
    journal_root_release(&root);
    root = next;
}

static uint64_t time_of(uint32_t index)
{
    return plan_snapshot_time_s(root.pins.v[index].name, root.pins.v[index].tag);
}

static bool has(const char *name)
{
    return journal_pins_find(&root.pins, name) != NULL;
}

/* ---- a year ---- */

static const uint32_t kept_counts[PLAN_PERIODS] = {24, 7, 4, 6};
static const uint64_t shortest_s[PLAN_PERIODS] = {HOUR_S, DAY_S, 7 * DAY_S, 28 * DAY_S};

/* The C library names the periods, so that the plan's own calendar is checked. */
static struct taken {
    uint64_t time_s;
    char periods[PLAN_PERIODS][12];
    bool is_dated_right;
} history[TAKEN_MAX];
static uint32_t history_count;

static struct taken dated(uint64_t time_s)
{
    struct taken t = {.time_s = time_s};
    struct tm date;

    gmtime_r(&(time_t){(time_t)time_s}, &date);
    strftime(t.periods[PLAN_HOUR], sizeof t.periods[0], "%Y%m%d%H", &date);
    strftime(t.periods[PLAN_DAY], sizeof t.periods[0], "%Y%m%d", &date);
    strftime(t.periods[PLAN_WEEK], sizeof t.periods[0], "%G%V", &date);
    strftime(t.periods[PLAN_MONTH], sizeof t.periods[0], "%Y%m", &date);
    return t;
}

static bool is_first_of(uint32_t i, enum plan_period p)
{
    return i == 0 || strcmp(history[i].periods[p], history[i - 1].periods[p]) != 0;
}

static bool has_snapshot_of(uint64_t time_s)
{
    for (uint32_t i = 0; i < root.pins.count; i++)
        if (time_of(i) == time_s)
            return true;
    return false;
}

static void expect_exactly_the_newest(uint32_t others)
{
    uint32_t seen[PLAN_PERIODS] = {0}, expected = 0;

    for (uint32_t i = history_count; i-- > 0 && seen[PLAN_MONTH] < kept_counts[PLAN_MONTH];) {
        bool is_kept = false;

        for (enum plan_period p = 0; p < PLAN_PERIODS; p++)
            is_kept |= is_first_of(i, p) && seen[p]++ < kept_counts[p];
        assert_true(!is_kept || has_snapshot_of(history[i].time_s));
        expected += is_kept;
    }
    assert_int_equal(root.pins.count, expected + others);
}

/* Whatever the clock has shown, each recent period that had a snapshot with the right date still has one. */
static void expect_the_recent_periods(void)
{
    struct taken kept[256];

    assert_true(root.pins.count <= ARRAY_LEN(kept));
    for (uint32_t k = 0; k < root.pins.count; k++)
        kept[k] = dated(time_of(k));
    for (uint32_t i = 0; i < history_count; i++) {
        for (enum plan_period p = 0; p < PLAN_PERIODS && history[i].is_dated_right; p++) {
            bool is_found = history[i].time_s + (kept_counts[p] - 2) * shortest_s[p] < known_s || !is_first_of(i, p);

            for (uint32_t k = 0; k < root.pins.count && !is_found; k++)
                is_found = strcmp(kept[k].periods[p], history[i].periods[p]) == 0;
            assert_true(is_found);
        }
    }
}

static void live_until(uint64_t end_s, bool has_jumps, bool is_exact, uint64_t *random)
{
    static const int64_t jumps_s[] = {5 * HOUR_S, 3 * DAY_S, 400 * DAY_S};
    uint64_t wrong_until_s = 0;
    int64_t offset_s = 0;

    while (known_s < end_s) {
        uint64_t draw = next_random(random) % 1000;

        known_s += draw < 2 ? next_random(random) % (20 * DAY_S) : 60 + next_random(random) % HOUR_S; /* an outage */
        if (has_jumps && draw >= 995) {
            offset_s = jumps_s[next_random(random) % ARRAY_LEN(jumps_s)] * (draw % 2 == 0 ? 1 : -1);
            wrong_until_s = known_s + next_random(random) % (2 * DAY_S);
        }
        now_s = known_s + (uint64_t)(known_s < wrong_until_s ? offset_s : 0);
        if (draw % 50 == 0)
            fail_over();
        struct taken present = dated(now_s);
        bool is_due = history_count == 0 || strcmp(present.periods[PLAN_HOUR], history[history_count - 1].periods[PLAN_HOUR]) != 0;

        assert_int_equal(settle(), is_due);
        present.is_dated_right = now_s == known_s;
        if (is_due)
            history[history_count++] = present;
        assert_int_equal(plan_summary_overdue_s(&root.plans.summary, now_s), 0);
        if (draw % 10 == 0 && is_exact)
            expect_exactly_the_newest(2);
        else if (draw % 10 == 0)
            expect_the_recent_periods();
    }
}

static void begin_year(void)
{
    begin(JOURNAL_KIND_DISK, 0);
    history_count = 0;
    add_pin("auto-20270101-000000", 1798761600); /* a user's */
    add_pin("backup:0123abcd:1", 0);
    set_plan("hourly=24,daily=7,weekly=4,monthly=6", 0);
}

static void a_year_with_outages_keeps_exactly_the_right_snapshots(void **)
{
    uint64_t random = 1;

    begin_year();
    live_until(NEW_YEAR_S + 370 * DAY_S, false, true, &random);
    assert_true(has("auto-20270101-000000") && has("backup:0123abcd:1"));
}

static void a_year_with_wrong_clocks_loses_no_period_and_leaves_no_surplus(void **)
{
    uint64_t random = 2;

    begin_year();
    live_until(NEW_YEAR_S + 370 * DAY_S, true, false, &random);
    live_until(known_s + 200 * DAY_S, false, false, &random);
    expect_exactly_the_newest(2);
}

/* ---- single rules ---- */

static void a_racing_clock_removes_nothing(void **)
{
    begin(JOURNAL_KIND_DISK, 0);
    set_plan("daily=3", 0);
    pass(5, DAY_S);
    for (uint32_t i = 0; i < 10; i++) {
        now_s += DAY_S;
        assert_int_equal(settle(), 1);
    }
    assert_int_equal(root.pins.count, 13);
    pass(3, DAY_S);
    assert_int_equal(root.pins.count, 3);
}

static void an_expiry_time_that_lags_delays_a_removal_only_as_long(void **)
{
    begin(JOURNAL_KIND_DISK, 0);
    set_plan("daily=1", 0);
    settle();
    now_s += DAY_S;
    known_s = now_s - 2;
    settle();
    assert_int_equal(root.pins.count, 2);
    pass(1, 2);
    assert_int_equal(root.pins.count, 1);
}

static void a_run_of_failures_removes_nothing_and_stays_overdue(void **)
{
    begin(JOURNAL_KIND_DISK, 0);
    set_plan("daily=3", 0);
    pass(5, DAY_S);
    fails_to_pin = true;
    pass(30, DAY_S);
    assert_true(root.pins.count == 3 && has("auto-20280104-000000"));
    assert_int_equal(plan_summary_overdue_s(&root.plans.summary, now_s), 29 * DAY_S);
    fails_to_pin = false;
    assert_int_equal(settle(), 1);
    assert_true(root.pins.count == 3 && has("auto-20280105-000000"));
}

static void a_marked_snapshot_outlasts_its_turn_and_an_outage(void **)
{
    begin(JOURNAL_KIND_DISK, 0);
    set_plan("daily=1", 0);
    settle();
    assert_true(plan_snapshot_needs_mark(&root, "auto-20280101-000000"));
    assert_int_equal(plan_table_mark(&root.plans, root.pins.v[0].tag), 0);
    assert_false(plan_snapshot_needs_mark(&root, "auto-20280101-000000"));
    fail_over();
    pass(1, 30 * DAY_S);
    pass(1, HOUR_S);
    assert_true(has("auto-20280101-000000"));
    pass(1, HOUR_S);
    assert_int_equal(root.pins.count, 1);
}

static void only_a_plan_that_may_gives_up_snapshots(void **)
{
    begin(JOURNAL_KIND_FS, 3);
    set_plan("daily=3,whenFull=drop", PLAN_EACH_SCOPE);
    set_plan("daily=3", 2);
    pass(3, DAY_S);
    scopes[1].lacks_space = scopes[2].lacks_space = true;
    review_once(1);
    assert_true(root.pins.count == 8 && !has("auto-20280102-000000+1"));
    review_once(2);
    assert_int_equal(review_once(0), 0);
    assert_true(root.pins.count == 6 && root.plans.summary.obstacle == PLAN_LACKS_SPACE);
    scopes[1].lacks_space = false;
    assert_int_equal(review_once(0), 1);
}

static void a_removed_subvolume_keeps_its_snapshots_for_their_time(void **)
{
    begin(JOURNAL_KIND_FS, 1);
    set_plan("daily=2,monthly=2", 1);
    pass(5, DAY_S);
    scopes[1].is_paused = true;
    pass(7, DAY_S);
    assert_true(root.pins.count == 3 && root.plans.summary.due_s == 0);
    scope_count = 1;
    pass(40, DAY_S);
    assert_true(root.pins.count == 1 && has("auto-20280102-000000+1"));
    pass(10, DAY_S);
    assert_true(root.pins.count == 0 && root.plans.summary.count == 0);
}

static bool finds_surplus(const char *text, uint64_t scope)
{
    struct snapshot_plan plan = parsed(text, scope);
    struct text_buffer names = {0};

    assert_int_equal(plan_review_find_losses(&root, &plan, now_s, &names), 0);
    bool is_found = names.len != 0;

    text_release(&names);
    return is_found;
}

/* Also the newest snapshot goes if the new plan takes one at once. */
static void the_losses_of_a_change_are_those_that_follow(void **)
{
    static const char *const texts[] = {"hourly=1",          "daily=2",           "daily=5,monthly=1",
                                        "daily=5,monthly=2", "daily=9,monthly=9", "weekly=2"};

    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        struct snapshot_plan plan = parsed(texts[i], 0);
        struct text_buffer names = {0};
        char before[8][JOURNAL_NAME_MAX];

        begin(JOURNAL_KIND_DISK, 0);
        set_plan("daily=5,monthly=2", 0);
        pass(40, DAY_S);
        pass(2, 3600);
        uint32_t count = root.pins.count;

        assert_in_range(count, 5, ARRAY_LEN(before));
        for (uint32_t k = 0; k < count; k++)
            memcpy(before[k], root.pins.v[k].name, sizeof before[k]);
        assert_int_equal(plan_review_find_losses(&root, &plan, now_s, &names), 0);
        set_plan(texts[i], 0);
        settle();
        for (uint32_t k = 0; k < count; k++)
            assert_int_equal(names.len != 0 && strstr(names.data, before[k]) != NULL, !has(before[k]));
        text_release(&names);
    }
}

static void a_new_plan_knows_whether_it_removes_what_an_ended_one_has_left(void **)
{
    begin(JOURNAL_KIND_FS, 2);
    add_pin("auto-20270101-000000+1", 1798761600); /* a user's */
    set_plan("daily=5,monthly=2", 1);
    set_plan("daily=9", 2);
    pass(40, DAY_S);
    set_plan("none", 1);
    assert_true(finds_surplus("daily=4,monthly=2", 1) && finds_surplus("daily=5", PLAN_EACH_SCOPE));
    assert_false(finds_surplus("daily=5,monthly=2", PLAN_EACH_SCOPE) || finds_surplus("daily=7", 1));
    assert_false(finds_surplus("daily=1", 0) || finds_surplus("none", 1));
    assert_true(finds_surplus("daily=5,monthly=2,whenFull=drop", 1));
    assert_false(finds_surplus("daily=1,whenFull=drop", 0));

    scopes[1] = scopes[2]; /* the first subvolume is purged */
    scope_count = 2;
    pass(10, DAY_S);
    uint32_t before = root.pins.count;

    assert_true(finds_surplus("daily=5,monthly=2", PLAN_EACH_SCOPE));
    assert_false(finds_surplus("daily=20,monthly=2", PLAN_EACH_SCOPE));
    set_plan("daily=20,monthly=2", PLAN_EACH_SCOPE);
    settle();
    assert_int_equal(root.pins.count, before);
    set_plan("daily=5,monthly=2", PLAN_EACH_SCOPE);
    settle();
    assert_true(root.pins.count < before);
}

static void plans_leave_a_tenth_of_each_limit(void **)
{
    begin(JOURNAL_KIND_DISK, 0);
    assert_true(fits("hourly=3685", 0, 0) && !fits("hourly=3685,daily=1", 0, 0));
    begin(JOURNAL_KIND_FS, 0);
    assert_true(fits("hourly=229", 1, 1) && !fits("hourly=230", 1, 1) && !fits("hourly=230", PLAN_EACH_SCOPE, 0));
    assert_true(fits("daily=3", PLAN_EACH_SCOPE, 900) && !fits("daily=3", PLAN_EACH_SCOPE, 901));
    add_pin("claim=reader+1", 1);
    assert_true(fits("hourly=229", 1, 1));
    add_pin("monday+1", 1);
    assert_true(!fits("hourly=229", 1, 1) && !fits("daily=3", PLAN_EACH_SCOPE, 900));
    set_plan("daily=3", PLAN_EACH_SCOPE);
    assert_true(fits("daily=2", PLAN_EACH_SCOPE, 5000) && fits("none", PLAN_EACH_SCOPE, 5000) && !fits("daily=1", 0, 900));
}

static void new_subvolumes_do_not_stop_the_older_ones(void **)
{
    begin(JOURNAL_KIND_FS, 1000);
    set_plan("daily=3", PLAN_EACH_SCOPE);
    pass(5, DAY_S);
    assert_true(root.pins.count == 2700 && has("auto-20280106-000000+900") && !has("auto-20280106-000000+901"));
    assert_int_equal(root.plans.summary.obstacle, PLAN_AT_LIMIT);
    assert_int_equal(plan_summary_overdue_s(&root.plans.summary, now_s), 5 * DAY_S);
}

static void the_text_is_strict(void **)
{
    static const char *const wrong[] = {"",
                                        "daily",
                                        "daily=",
                                        "daily=0",
                                        "daily=-1",
                                        "daily=7d",
                                        "daily=10000",
                                        "daily=1,daily=2",
                                        "yearly=1",
                                        "whenFull=drop",
                                        "daily=1,",
                                        "daily=1,none",
                                        "daily=1,full=drop",
                                        "daily=1,whenFull=yes"};
    struct snapshot_plan plan = parsed("whenfull=drop, Monthly = 9999,weekly=9999,daily=9999,hourly=9999", 0);
    struct snapshot_plan week = parsed("daily=7", 0), less = parsed("hourly=500,daily=6", 0), more = parsed("daily=7,weekly=1", 0);

    assert_string_equal(plan_format(&plan).text, "hourly=9999,daily=9999,weekly=9999,monthly=9999,whenFull=drop");
    assert_true(plan_shortens(&week, &less) && plan_shortens(&week, &plan) && !plan_shortens(&week, &more));
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++)
        assert_false(plan_parse(wrong[i], &plan));
}

/* The checksum is made to fit, so the decoder sees each value. */
static void damaged_plans_are_rejected_or_harmless(void **)
{
    struct journal_root decoded;
    struct journal_header h;
    struct bytes needle, payload;

    begin(JOURNAL_KIND_FS, 2);
    assert_int_equal(journal_root_encode(&root, &needle), 0);
    assert_int_equal(be16_get(needle.p + 6), 1); /* as release 0.7.0 writes it */
    size_t plain_bytes = needle.n;

    free((void *)(uintptr_t)needle.p);
    set_plan("daily=3", 0);
    set_plan("hourly=2,monthly=1", PLAN_EACH_SCOPE);
    assert_int_equal(plan_table_mark(&root.plans, 5), 0);
    assert_int_equal(journal_root_encode(&root, &needle), 0);
    assert_int_equal(journal_header_decode(needle, &h, &payload), 0);
    char *bytes = (char *)(uintptr_t)needle.p;

    for (size_t bit = 8 * plain_bytes; bit < 8 * needle.n; bit++) {
        bytes[bit / 8] = (char)(bytes[bit / 8] ^ 1 << bit % 8);
        journal_header_encode(&h, &payload, 1, bytes);
        int rc = journal_root_decode(needle, &decoded);

        assert_true(rc == 0 || rc == DFS_ECORRUPT);
        if (rc == 0) {
            plan_table_release(&root.plans);
            root.plans = decoded.plans;
            decoded.plans = (struct plan_table){0};
            journal_root_release(&decoded);
            review_once(0);
        }
        bytes[bit / 8] = (char)(bytes[bit / 8] ^ 1 << bit % 8);
    }
    free(bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_year_with_outages_keeps_exactly_the_right_snapshots),
        cmocka_unit_test(a_year_with_wrong_clocks_loses_no_period_and_leaves_no_surplus),
        cmocka_unit_test(a_racing_clock_removes_nothing),
        cmocka_unit_test(an_expiry_time_that_lags_delays_a_removal_only_as_long),
        cmocka_unit_test(a_run_of_failures_removes_nothing_and_stays_overdue),
        cmocka_unit_test(a_marked_snapshot_outlasts_its_turn_and_an_outage),
        cmocka_unit_test(only_a_plan_that_may_gives_up_snapshots),
        cmocka_unit_test(a_removed_subvolume_keeps_its_snapshots_for_their_time),
        cmocka_unit_test(the_losses_of_a_change_are_those_that_follow),
        cmocka_unit_test(a_new_plan_knows_whether_it_removes_what_an_ended_one_has_left),
        cmocka_unit_test(plans_leave_a_tenth_of_each_limit),
        cmocka_unit_test(new_subvolumes_do_not_stop_the_older_ones),
        cmocka_unit_test(the_text_is_strict),
        cmocka_unit_test(damaged_plans_are_rejected_or_harmless),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);

    journal_root_release(&root);
    return failed;
}
