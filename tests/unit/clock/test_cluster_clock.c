/* The rules of the guard of the wall clock, on clocks that the test sets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "net/clock/clock_checkpoint.h"
#include "net/clock/credential_time.h"
#include "net/clock/possible_times.h"
#include "net/sys/log.h"

#define HOUR_S           3600
#define DAY_S            86400
#define WEEK_NS          (7 * NS_PER_S * DAY_S)
#define AHEAD_WAIT_S     300
#define UNANIMOUS_WAIT_S 300

/* The true time is START_S + mono_s, and the system clock is ahead of it by error_s. */
static const int64_t START_S = 1800000000;
static int64_t mono_s, error_s;

static uint64_t true_ns(int64_t ahead_s)
{
    return (uint64_t)(START_S + mono_s + ahead_s) * NS_PER_S;
}

static uint64_t system_ns(void *)
{
    return true_ns(error_s);
}

static uint64_t mono_ns(void *)
{
    return (uint64_t)mono_s * NS_PER_S;
}

static void start(enum clock_role role, int64_t ahead_s, uint64_t checkpoint_ns)
{
    error_s = ahead_s;
    cluster_clock_start(role, checkpoint_ns);
}

static void vote(int64_t first_ahead_s, int64_t second_ahead_s, bool are_masters)
{
    const uint64_t others_ns[] = {true_ns(first_ahead_s), true_ns(second_ahead_s)};

    cluster_clock_vote(&(struct clock_ballot){.others_ns = others_ns, .count = 2, .electorate = 3, .are_masters = are_masters});
}

#define assert_times(ahead_s, expiry_ahead_s)                                                                                      \
    do {                                                                                                                           \
        assert_int_equal(cluster_clock_expiry_ns(), true_ns(expiry_ahead_s));                                                      \
        assert_int_equal(clock_wall_ns(), true_ns(ahead_s));                                                                       \
    } while (0)

static void the_time_follows_a_jump_ahead_long_before_expiry(void **)
{
    start(CLOCK_ALONE, 0, 0);
    error_s = 60;
    assert_times(60, 60);
    error_s = 60 + HOUR_S;
    assert_int_equal(clock_wall_ns(), true_ns(60)); /* before the guard has looked */
    assert_times(60, 60);
    mono_s += AHEAD_WAIT_S - 1;
    assert_times(60, 60);
    error_s = 90 * DAY_S; /* another jump starts another wait */
    assert_times(60, 60);
    mono_s += AHEAD_WAIT_S - 1;
    assert_times(60, 60);
    mono_s++;
    assert_times(90 * DAY_S, 60);
    assert_int_equal(cluster_clock_checkpoint().time_ns, true_ns(60));
    mono_s += DAY_S - 1;
    assert_times(90 * DAY_S, 60);
    mono_s++;
    assert_times(90 * DAY_S, 90 * DAY_S);
    assert_int_equal(cluster_clock_expiry_for_ns(53 * WEEK_NS), true_ns(90 * DAY_S)); /* the step is small for that span */
    mono_s += 6 * DAY_S - 1;
    assert_int_equal(cluster_clock_expiry_for_ns(WEEK_NS), true_ns(60));
    mono_s++;
    assert_int_equal(cluster_clock_expiry_for_ns(WEEK_NS), true_ns(90 * DAY_S));
}

static void a_jump_back_is_ignored_for_a_day(void **)
{
    start(CLOCK_ALONE, 0, 0);
    error_s = -90 * DAY_S;
    assert_times(0, -90 * DAY_S);
    mono_s += DAY_S - 1;
    assert_times(0, -90 * DAY_S);
    mono_s++;
    assert_times(-90 * DAY_S, -90 * DAY_S);
}

/* The jump has lasted until the own time follows it. */
static void step_to(int64_t ahead_s)
{
    error_s = ahead_s;
    (void)cluster_clock_own_ns();
    mono_s += AHEAD_WAIT_S;
    assert_int_equal(cluster_clock_own_ns(), true_ns(ahead_s));
}

static void a_step_is_undone_by_a_correction(void **)
{
    start(CLOCK_ALONE, 0, 0);
    step_to(10 * DAY_S);
    step_to(90 * DAY_S);
    assert_times(90 * DAY_S, 0);
    assert_int_equal(cluster_clock_omitted_step_ns(), 90 * NS_PER_S * DAY_S);
    error_s = 0;
    assert_times(0, 0);
    assert_int_equal(cluster_clock_omitted_step_ns(), 0);
}

static void a_step_of_all_masters_postpones_expiry(void **)
{
    start(CLOCK_VOTER, 0, 0);
    vote(0, 0, true);
    step_to(90 * DAY_S);
    vote(90 * DAY_S, 90 * DAY_S, true);
    assert_times(90 * DAY_S, 0);
    struct clock_reading reading = cluster_clock_reading();

    start(CLOCK_FOLLOWER, 90 * DAY_S, 0);
    cluster_clock_hear(reading);
    assert_times(90 * DAY_S, 0);
    start(CLOCK_VOTER, -3650 * DAY_S, 0); /* its first majority is no step */
    vote(0, DAY_S, true);
    vote(0, 0, true);
    assert_times(0, 0);
}

static void restart_voter(int64_t downtime_s, int64_t ahead_s)
{
    struct clock_checkpoint c = cluster_clock_checkpoint();

    mono_s += downtime_s;
    error_s = ahead_s;
    cluster_clock_resume(CLOCK_VOTER, &c);
}

static void the_wait_for_a_step_continues_after_a_restart(void **)
{
    start(CLOCK_VOTER, 0, 0);
    vote(0, 0, true);
    error_s = 90 * DAY_S;
    restart_voter(HOUR_S, 90 * DAY_S);
    vote(90 * DAY_S, 90 * DAY_S, true);
    assert_times(90 * DAY_S, -HOUR_S);
    mono_s += DAY_S - 2 * HOUR_S;
    restart_voter(HOUR_S, 0); /* only this clock is corrected */
    vote(90 * DAY_S, 90 * DAY_S, true);
    mono_s += 2 * HOUR_S - 1;
    assert_times(90 * DAY_S, 0);
    mono_s++;
    assert_times(90 * DAY_S, 90 * DAY_S);
    assert_int_equal(cluster_clock_expiry_for_ns(WEEK_NS), true_ns(0));
}

static void check_wait_of_majority(int64_t second_ahead_s, int64_t wait_s)
{
    mono_s += wait_s - 1;
    vote(90 * DAY_S, second_ahead_s, true);
    assert_times(90 * DAY_S, 0);
    assert_int_equal(cluster_clock_checkpoint().time_ns, true_ns(0));
    mono_s++;
    vote(90 * DAY_S, second_ahead_s, true);
    assert_times(90 * DAY_S, 90 * DAY_S);
}

static void a_majority_that_starts_ahead_postpones_expiry(void **)
{
    start(CLOCK_VOTER, 90 * DAY_S, true_ns(0));
    check_wait_of_majority(90 * DAY_S, UNANIMOUS_WAIT_S);
    start(CLOCK_VOTER, 90 * DAY_S, true_ns(0));
    check_wait_of_majority(0, HOUR_S);
    start(CLOCK_VOTER, 0, true_ns(0)); /* it is outvoted */
    check_wait_of_majority(90 * DAY_S, HOUR_S);
}

static void a_voter_expires_nothing_by_a_time_that_its_clock_has_left(void **)
{
    start(CLOCK_VOTER, 90 * DAY_S, 0);
    vote(90 * DAY_S, 90 * DAY_S, true);
    error_s = 0;
    assert_times(90 * DAY_S, 0);
}

static void volume_servers_keep_the_time_of_a_master_that_jumps(void **)
{
    start(CLOCK_ALONE, 0, 0);
    vote(0, 0, false);
    step_to(90 * DAY_S);
    vote(0, 0, false);
    assert_times(0, 0);
}

static void a_paused_follower_proves_with_its_system_clock(void **)
{
    start(CLOCK_FOLLOWER, 0, 0);
    cluster_clock_hear((struct clock_reading){true_ns(0), true_ns(0), true, 0, 0});
    error_s = HOUR_S;
    assert_int_equal(cluster_clock_proof_s(), true_ns(0) / NS_PER_S);
    mono_s += CLOCK_READING_AGE_MAX_MS / 1000 + 1;
    assert_int_equal(cluster_clock_proof_s(), true_ns(HOUR_S) / NS_PER_S);
    cluster_clock_hear((struct clock_reading){true_ns(HOUR_S), true_ns(HOUR_S), true, 0, 0});
    assert_times(HOUR_S, HOUR_S);
}

static void a_follower_of_old_masters_follows_its_clock(void **)
{
    start(CLOCK_FOLLOWER, DAY_S, 0);
    cluster_clock_hear((struct clock_reading){.time_ns = 0});
    error_s = 0;
    assert_times(0, 0);
    error_s = 90 * DAY_S;
    assert_times(90 * DAY_S, 0);
}

static void a_downtime_postpones_expiry_across_restarts(void **)
{
    start(CLOCK_ALONE, 30 * DAY_S, true_ns(0));
    mono_s += HOUR_S - 1;
    assert_times(30 * DAY_S, 0);
    start(CLOCK_ALONE, 30 * DAY_S, cluster_clock_checkpoint().time_ns);
    mono_s += HOUR_S - 1;
    assert_times(30 * DAY_S, 0);
    mono_s++;
    assert_times(30 * DAY_S, 30 * DAY_S);
}

static void a_start_behind_the_checkpoint_follows_the_correction(void **)
{
    start(CLOCK_ALONE, -3650 * DAY_S, true_ns(-HOUR_S));
    assert_times(-HOUR_S, -3650 * DAY_S);
    error_s = 0;
    assert_times(0, -HOUR_S);
}

static void masters_outvote_a_clock(void **)
{
    start(CLOCK_VOTER, 40 * DAY_S, 0);
    assert_int_equal(cluster_clock_expiry_ns(), 0);
    vote(0, DAY_S, true);
    assert_times(40 * DAY_S, 0);
    vote(0, 0, true);
    assert_times(0, 0);
    assert_int_equal(cluster_clock_own_ns(), true_ns(40 * DAY_S));
    vote(0, -DAY_S, true);
    assert_times(0, 0);
    error_s = 0;
    vote(0, -DAY_S, true);
    assert_int_equal(cluster_clock_own_ns(), true_ns(0));
}

static void volume_servers_only_confirm_a_master(void **)
{
    start(CLOCK_ALONE, 40 * DAY_S, true_ns(-DAY_S));
    vote(0, 0, false);
    assert_times(40 * DAY_S, -DAY_S);
    mono_s += HOUR_S;
    assert_times(40 * DAY_S, 0);
    start(CLOCK_ALONE, 0, true_ns(-30 * DAY_S));
    vote(0, 40 * DAY_S, false);
    assert_times(0, 0);
}

static void a_follower_takes_only_an_agreed_time(void **)
{
    start(CLOCK_FOLLOWER, 0, 0);
    assert_int_equal(cluster_clock_expiry_ns(), 0);
    cluster_clock_hear((struct clock_reading){true_ns(DAY_S), true_ns(DAY_S), false, 0, 0});
    assert_times(0, 0);
    cluster_clock_hear((struct clock_reading){true_ns(0), true_ns(-DAY_S), false, 0, 0});
    assert_times(0, -DAY_S);
    cluster_clock_hear((struct clock_reading){true_ns(DAY_S), true_ns(DAY_S), true, 0, 0});
    assert_times(DAY_S, DAY_S);
    cluster_clock_hear((struct clock_reading){.time_ns = 0});
    assert_times(0, 0);
}

static void a_follower_recognizes_a_correction_without_the_masters(void **)
{
    start(CLOCK_FOLLOWER, 90 * DAY_S, 0);
    cluster_clock_hear((struct clock_reading){true_ns(0), true_ns(0), false, 0, 0});
    mono_s += HOUR_S;
    assert_times(90 * DAY_S, 0);
    error_s = 0;
    assert_times(0, 0);
}

#define assert_possible(earliest_ahead_s, latest_ahead_s)                                                                          \
    do {                                                                                                                           \
        assert_int_equal(clock_possible_times().earliest_ns, true_ns(earliest_ahead_s));                                           \
        assert_int_equal(clock_latest_ns(), true_ns(latest_ahead_s));                                                              \
    } while (0)

/* The system clocks of so many other masters are ahead, but their own times ignore that. */
static void vote_after_jump(uint32_t present, int64_t ahead_s)
{
    const uint64_t others_ns[] = {true_ns(0), true_ns(0)}, systems_ns[] = {true_ns(ahead_s), true_ns(ahead_s)};

    cluster_clock_vote(&(struct clock_ballot){others_ns, systems_ns, present, 3, true});
}

static void a_jump_is_possible_unless_it_is_outvoted(void **)
{
    start(CLOCK_VOTER, 0, 0);
    vote(0, 0, true);
    error_s = DAY_S;
    assert_possible(0, 0); /* it waits for the vote */
    vote_after_jump(2, 0);
    mono_s += 60;
    assert_possible(0, 0);
    vote_after_jump(1, 0);
    assert_possible(0, DAY_S);
    error_s = 0;
    vote_after_jump(2, -DAY_S);
    assert_possible(-DAY_S, 0);
    assert_times(0, -DAY_S);
    vote_after_jump(2, DAY_S);
    assert_possible(0, DAY_S);
    struct clock_reading reading = cluster_clock_reading();

    start(CLOCK_FOLLOWER, 90 * DAY_S, 0);
    cluster_clock_hear(reading);
    assert_possible(0, DAY_S);
}

static void a_clock_stays_outvoted_while_a_master_is_down(void **)
{
    start(CLOCK_VOTER, DAY_S, 0);
    vote(0, 0, true);
    vote_after_jump(1, 0);
    assert_possible(0, 0);
}

/* A credential that a client issues by the system clock. */
static struct credential_dates sign(uint64_t life_s, bool has_date)
{
    return (struct credential_dates){.issued_s = has_date ? clock_system_s() : 0, .expires_s = clock_system_s() + life_s};
}

static bool is_valid(struct credential_dates d)
{
    return credential_time_s(clock_wall_s(), d) < d.expires_s;
}

static void check_credentials_around_jump_back(int64_t jump_s, bool has_date)
{
    start(CLOCK_ALONE, jump_s, 0);
    struct credential_dates expired = sign(10, has_date), running = sign(60, has_date);

    mono_s += 10;
    error_s = 0;
    struct credential_dates fresh = sign(10, has_date);

    assert_false(is_valid(expired));
    assert_true(is_valid(running));
    assert_true(is_valid(fresh));
    mono_s += 10;
    assert_false(is_valid(fresh));
    mono_s += DAY_S;
    assert_possible(0, 0);
    assert_false(is_valid(expired));
    assert_true(is_valid(sign(7 * (uint64_t)DAY_S, has_date)));
}

static void a_jump_back_revives_no_credential(void **)
{
    const int64_t jumps_s[] = {130, HOUR_S, 90 * DAY_S};

    for (size_t i = 0; i < ARRAY_LEN(jumps_s); i++) {
        check_credentials_around_jump_back(jumps_s[i], false);
        check_credentials_around_jump_back(jumps_s[i], true);
    }
}

static void a_session_has_its_life_by_both_times(void **)
{
    for (int is_right = 0; is_right <= 1; is_right++) {
        start(CLOCK_ALONE, 0, 0);
        error_s = DAY_S;
        struct credential_dates session = credential_dates_for(HOUR_S);

        assert_false(credential_has_expired(session));
        error_s *= is_right;
        mono_s += HOUR_S - 1;
        assert_false(credential_has_expired(session));
        mono_s++;
        assert_true(credential_has_expired(session));
    }
}

static void readings_survive_as_text(void **)
{
    struct clock_reading r = {UINT64_MAX, UINT64_MAX - 1, true, UINT64_MAX - 2, UINT64_MAX - 3}, parsed;
    char text[CLOCK_READING_TEXT_MAX];

    clock_reading_format(r, text);
    assert_true(clock_reading_parse(bytes_str(text), &parsed));
    assert_true(parsed.time_ns == r.time_ns && parsed.expiry_ns == r.expiry_ns && parsed.is_agreed);
    assert_int_equal(parsed.behind_ns, r.behind_ns);
    assert_int_equal(parsed.ahead_ns, r.ahead_ns);
    assert_true(clock_reading_parse(BYTES_LIT("1 2 1"), &parsed));
    assert_int_equal(parsed.ahead_ns, 0);
    assert_false(clock_reading_parse(BYTES_NONE, &parsed));
    assert_false(clock_reading_parse(BYTES_LIT("1 2"), &parsed));
    assert_false(clock_reading_parse(BYTES_LIT("1 x 1"), &parsed));
}

/* The rules are checked at every use of the guard, and no clock, checkpoint or reading may be able to break them. */
static uint64_t chance = 1, any_system_ns, any_mono_ns;

static uint64_t draw(uint64_t count)
{
    chance = chance * UINT64_C(6364136223846793005) + 1;
    return (chance >> 33) % count;
}

static uint64_t any_time_ns(void)
{
    static const uint64_t bases_ns[] = {0, 0, 1800000000 * NS_PER_S, INT64_MAX, UINT64_MAX};
    static const uint64_t offsets_ns[] = {0, 0, 1, CLOCK_TOLERANCE_NS, CLOCK_TOLERANCE_NS + 1, HOUR_S * NS_PER_S, WEEK_NS};
    uint64_t ns = bases_ns[draw(ARRAY_LEN(bases_ns))];

    ns += offsets_ns[draw(ARRAY_LEN(offsets_ns))];
    return ns - offsets_ns[draw(ARRAY_LEN(offsets_ns))];
}

static uint64_t read_any_system_ns(void *)
{
    return any_system_ns;
}

static uint64_t read_any_mono_ns(void *)
{
    return any_mono_ns;
}

static void take_any_event(void)
{
    uint64_t ns[6];

    for (size_t i = 0; i < ARRAY_LEN(ns); i++)
        ns[i] = any_time_ns();
    const struct clock_checkpoint checkpoint = {ns[0], ns[1], ns[2], ns[3], ns[4]};
    const struct clock_reading reading = {ns[0], ns[1], draw(2), ns[2], ns[3]};
    const struct clock_ballot ballot = {ns, ns + 3 * draw(2), 2, 3, cluster_clock_role() == CLOCK_VOTER};
    uint64_t event = draw(20);

    if (event == 0) {
        cluster_clock_resume((enum clock_role)(CLOCK_ALONE + draw(3)), &checkpoint);
    } else if (event < 6) {
        any_system_ns = ns[0];
    } else if (event < 10) {
        any_mono_ns += ns[0] % WEEK_NS;
    } else if (cluster_clock_role() == CLOCK_FOLLOWER) {
        cluster_clock_hear(reading);
    } else {
        cluster_clock_vote(&ballot);
    }
}

static void no_input_breaks_the_rules(void **)
{
    static const struct clock_ops ops = {.wall_ns = read_any_system_ns, .mono_ns = read_any_mono_ns};

    log_threshold = LOG_ERROR;
    clock_set_ops(&ops);
    cluster_clock_start(CLOCK_ALONE, 0);
    for (unsigned i = 0; i < 500000; i++) {
        take_any_event();
        struct clock_reading r = cluster_clock_reading();

        assert_true(r.behind_ns <= r.time_ns);
        assert_true(r.expiry_ns <= r.time_ns - r.behind_ns);
    }
}

int main(void)
{
    static const struct clock_ops ops = {.wall_ns = system_ns, .mono_ns = mono_ns};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_time_follows_a_jump_ahead_long_before_expiry),
        cmocka_unit_test(a_jump_back_is_ignored_for_a_day),
        cmocka_unit_test(a_step_is_undone_by_a_correction),
        cmocka_unit_test(a_step_of_all_masters_postpones_expiry),
        cmocka_unit_test(the_wait_for_a_step_continues_after_a_restart),
        cmocka_unit_test(a_majority_that_starts_ahead_postpones_expiry),
        cmocka_unit_test(a_voter_expires_nothing_by_a_time_that_its_clock_has_left),
        cmocka_unit_test(volume_servers_keep_the_time_of_a_master_that_jumps),
        cmocka_unit_test(a_paused_follower_proves_with_its_system_clock),
        cmocka_unit_test(a_follower_of_old_masters_follows_its_clock),
        cmocka_unit_test(a_downtime_postpones_expiry_across_restarts),
        cmocka_unit_test(a_start_behind_the_checkpoint_follows_the_correction),
        cmocka_unit_test(masters_outvote_a_clock),
        cmocka_unit_test(volume_servers_only_confirm_a_master),
        cmocka_unit_test(a_follower_takes_only_an_agreed_time),
        cmocka_unit_test(a_follower_recognizes_a_correction_without_the_masters),
        cmocka_unit_test(a_jump_is_possible_unless_it_is_outvoted),
        cmocka_unit_test(a_clock_stays_outvoted_while_a_master_is_down),
        cmocka_unit_test(a_jump_back_revives_no_credential),
        cmocka_unit_test(a_session_has_its_life_by_both_times),
        cmocka_unit_test(readings_survive_as_text),
        cmocka_unit_test(no_input_breaks_the_rules), /* the last, because it replaces the clocks */
    };

    clock_set_ops(&ops);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
