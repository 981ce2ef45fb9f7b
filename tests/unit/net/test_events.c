/* Tests which findings are grouped into one event, and which must stand alone. */
#include "tests/unit/net/unit.h"

#include "net/health/events.h"

#define NOW_S 1000u

static struct findings all;

static int set_up(void **)
{
    findings_clear(&all, NOW_S);
    return 0;
}

static struct finding problem(enum finding_kind kind, const char *server, unsigned faults, unsigned follows)
{
    struct finding f = finding_of(kind, SEVERITY_AT_RISK, server);

    f.since_s = NOW_S;
    f.faults = faults;
    f.follows = follows;
    finding_say(f.what, "%s", finding_kind_name(kind));
    return f;
}

static void add(struct finding f)
{
    findings_add(&all, &f);
    for (uint32_t i = 0; i < all.count; i++) /* as in a new list */
        all.list[i].event = 0;
    findings_group(&all);
}

static uint32_t count_events(void)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < all.count; i++)
        count += findings_cause_of(&all, &all.list[i]) == NULL;
    return count;
}

static void a_chain_has_one_cause_which_leads_the_summary(void **)
{
    add(problem(FINDING_DEGRADED, "", 0, 0));
    add(problem(FINDING_SERVER_DOWN, "a:1", FAULT_REPLICAS, FAULT_CLOCK));
    add(problem(FINDING_OTHER, "a:1", FAULT_CLOCK, 0));
    assert_int_equal(count_events(), 1);
    findings_summarize(&all, "");
    assert_string_equal(all.summary, "other");
}

static void two_possible_causes_explain_nothing(void **)
{
    add(problem(FINDING_UNDER_REPLICATED, "", 0, 0));
    add(problem(FINDING_DISK_FAILED, "a:1", 0, 0));
    assert_int_equal(count_events(), 1);
    add(problem(FINDING_DISK_FAILED, "b:1", 0, 0));
    assert_int_equal(count_events(), 3);
}

static void what_is_older_graver_or_elsewhere_stands_alone(void **)
{
    struct finding older = problem(FINDING_DEGRADED, "", 0, 0), graver = older;
    struct finding master = problem(FINDING_MASTERS, "", 0, 0);

    older.since_s = 1;
    graver.severity = SEVERITY_UNREADABLE;
    finding_follows_host(&master, FAULT_DOWN, "b:2");
    add(problem(FINDING_SERVER_DOWN, "a:1", FAULT_REPLICAS, 0));
    add(older);
    add(graver);
    add(master);
    assert_int_equal(count_events(), 4);
    finding_follows_host(&master, FAULT_DOWN, "a:2");
    add(master);
    assert_int_equal(count_events(), 4);
}

static void no_finding_is_hidden_by_a_cycle_or_a_missing_cause(void **)
{
    add(problem(FINDING_OTHER, "a:1", FAULT_CLOCK, FAULT_CLOCK));
    add(problem(FINDING_OTHER, "a:1", FAULT_CLOCK, FAULT_CLOCK));
    assert_int_equal(count_events(), 1);
    all.list[0].is_consequence = true;
    all.list[1].is_consequence = true;
    assert_int_equal(count_events(), 2);
}

static struct finding verdict_on(const char *server, enum finding_kind kind)
{
    struct finding f = problem(kind, server, FAULT_NODE, 0);

    f.is_faulty_node = true;
    return f;
}

static void a_verdict_comes_first_and_explains_old_complaints_about_its_node(void **)
{
    struct finding complaint = problem(FINDING_UNREACHABLE, "b:1", 0, 0);
    struct finding old_stall = problem(FINDING_S3_WAITING, "", 0, 0);

    complaint.since_s = old_stall.since_s = 1;
    finding_follows_server(&complaint, 0, "a:1");
    add(complaint);
    add(old_stall);
    add(verdict_on("a:1", FINDING_OTHER));
    assert_true(all.list[0].is_faulty_node);
    assert_true(findings_find(&all, FINDING_UNREACHABLE, "b:1")->is_consequence);
    assert_false(findings_find(&all, FINDING_S3_WAITING, "")->is_consequence);
}

static void a_full_list_has_room_for_a_verdict(void **)
{
    for (uint32_t i = 0; i < FINDINGS_MAX; i++)
        add(problem(FINDING_OTHER, "b:1", 0, 0));
    add(verdict_on("a:1", FINDING_OTHER));
    assert_string_equal(all.list[0].server, "a:1");
    assert_int_equal(all.faulty_nodes, 1);
}

static void a_verdict_keeps_its_age_when_its_kind_changes(void **)
{
    static struct findings before;
    struct finding silent = verdict_on("a:1", FINDING_SERVER_DOWN);

    add(verdict_on("a:1", FINDING_OTHER));
    findings_copy(&before, &all);
    findings_clear(&all, NOW_S + 100);
    silent.since_s = 0;
    add(silent);
    findings_date(&all, &before, NOW_S + 100);
    assert_int_equal(all.list[0].since_s, NOW_S);
}

static void folded_causes_explain_what_they_share(void **)
{
    add(problem(FINDING_DISK_FULL, "a:1", 0, 0));
    add(problem(FINDING_DISK_FULL, "b:1", 0, 0));
    add(problem(FINDING_NO_WRITES, "", 0, 0));
    assert_int_equal(count_events(), 3);
    findings_fold(&all, &all.list[0], &all.list[1]);
    findings_group(&all);
    assert_int_equal(count_events(), 1);
    assert_false(all.list[0].is_consequence);
}

static void only_an_expired_certificate_explains_the_outage_of_its_host(void **)
{
    add(problem(FINDING_SERVER_DOWN, "a:1", 0, 0));
    add(problem(FINDING_SERVER_DOWN, "b:1", 0, 0));
    add(problem(FINDING_CERTIFICATE, "a:1", 0, 0));
    add(problem(FINDING_CERTIFICATE, "a:2", 0, 0));
    assert_int_equal(count_events(), 3);
    add(problem(FINDING_CERTIFICATE, "b:2", FAULT_EXPIRED, 0));
    assert_int_equal(count_events(), 3);
    assert_true(findings_find(&all, FINDING_SERVER_DOWN, "b:1")->is_consequence);
    assert_false(findings_find(&all, FINDING_SERVER_DOWN, "a:1")->is_consequence);
}

static void add_failed_writes(const char *server, const char *replica)
{
    struct finding f = problem(FINDING_FAILING_REQUESTS, server, 0, 0);

    finding_say(f.what, "failed to write to replicas for volume 3: [%s]: unavailable.", replica);
    add(f);
}

static void an_expired_certificate_explains_the_failed_writes_to_its_host(void **)
{
    add(problem(FINDING_CERTIFICATE, "b:2", FAULT_EXPIRED, 0));
    add(problem(FINDING_STALE, "b:1", 0, 0));
    add_failed_writes("a:1", "b:1");
    add_failed_writes("c:1", "bb:1");
    assert_int_equal(count_events(), 2);
    assert_false(findings_find(&all, FINDING_FAILING_REQUESTS, "c:1")->is_consequence);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_chain_has_one_cause_which_leads_the_summary, set_up),
        cmocka_unit_test_setup(two_possible_causes_explain_nothing, set_up),
        cmocka_unit_test_setup(what_is_older_graver_or_elsewhere_stands_alone, set_up),
        cmocka_unit_test_setup(no_finding_is_hidden_by_a_cycle_or_a_missing_cause, set_up),
        cmocka_unit_test_setup(a_verdict_comes_first_and_explains_old_complaints_about_its_node, set_up),
        cmocka_unit_test_setup(a_full_list_has_room_for_a_verdict, set_up),
        cmocka_unit_test_setup(a_verdict_keeps_its_age_when_its_kind_changes, set_up),
        cmocka_unit_test_setup(folded_causes_explain_what_they_share, set_up),
        cmocka_unit_test_setup(only_an_expired_certificate_explains_the_outage_of_its_host, set_up),
        cmocka_unit_test_setup(an_expired_certificate_explains_the_failed_writes_to_its_host, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
