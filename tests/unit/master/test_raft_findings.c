/* Tests the findings that are reported for a Raft cluster. */
#include "master/health/raft_findings.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "needle/check.h"

#define SAID_MAX 8192u

/* A letter for each master: Leads, follows, Ahead a little, behind, down, only listens, stands by, cannot write. */
static void make_view(struct raft_view *v, const char *letters)
{
    *v = (struct raft_view){.role = MASTER_FOLLOWER, .since_s = 60};
    for (const char *c = letters; *c != '\0'; c++) {
        struct raft_member *m = &v->members[v->member_count++];

        snprintf(m->address, sizeof m->address, "m%u:9333.19333", v->member_count);
        m->raft_port = 29333;
        m->voter = *c != 's';
        m->up = *c != 'd' && *c != 'o';
        m->only_listens = *c == 'o';
        m->self = *c == 'L';
        m->cannot_write = *c == 'w';
        m->last_index = *c == 'b' ? 500 : *c == 'A' ? 1001 : *c == 'd' ? 2000 : 1000;
        if (*c == 'L')
            memcpy(v->leader, m->address, sizeof v->leader);
    }
}

static void note(void *arg, const char *text)
{
    size_t n = strlen(arg);

    snprintf((char *)arg + n, SAID_MAX - n, "%s\n", text);
}

static void expect(const struct raft_view *v, const char *health, const char *words, const char *not_words)
{
    static struct findings all;
    char said[SAID_MAX] = "";
    struct reporter s = {240, note, said};

    findings_clear(&all, s.now_s);
    raft_check(v, s.now_s, &all);
    raft_say_summary(v, &s);
    findings_report(&all, &s);
    assert_int_equal(all.verdict == SEVERITY_FINE, strcmp(health, "good") == 0);
    if (strstr(said, words) == NULL || strstr(said, not_words) != NULL || strcmp(group_health(v), health) != 0)
        fail_msg("want %s, '%s' and not '%s'; it is %s:\n%s", health, words, not_words, group_health(v), said);
}

static void each_shape_of_a_group_has_its_advice(void **)
{
    static const struct {
        const char *masters;
        int losses_left;
        const char *health, *words, *not_words;
    } cases[] = {
        {"L", 0, "good", "the only master", "third"},
        {"Ls", 0, "good", "Start a third", "one more"},
        {"Lss", 0, "degraded", "when they have caught up", "third"},
        {"Lfs", 0, "degraded", "when they have caught up", "third"},
        {"fLA", 1, "good", "m2:9333 has been the leader since 1970-01-01 00:01:00 UTC (3 min).", "behind"},
        {"Lffs", 1, "good", "With a fifth", "third"},
        {"Lffff", 2, "good", "any 2 of them", "fifth"},
        {"Lfd", 0, "degraded", "dfs node rm -force -master m1:9333 m3:9333", "-recover"},
        {"Lfd", 0, "degraded", "open its Raft port 29333", "-recover"},
        {"Lfo", 0, "degraded", "cannot connect to the Raft port 29333 of this master", "Start"},
        {"fdd", -1, "down", "m2:9333 or, if it is running, open its Raft port 29333", "node rm"},
        {"Lfw", 0, "degraded", "If one more master fails", "node rm"},
        {"Lfb", 1, "degraded", "m3:9333 is 500 log entries behind", "node rm"},
        {"Lww", -1, "down", "Too few masters can write", "-recover"},
        {"dff", 0, "down", "have had no leader", "-recover"},
        {"dfdAd", -1, "down", "restart m4:9333, the survivor", "node rm"},
        {"ds", -1, "down", "restart m2:9333, the survivor", "node rm"},
    };
    struct raft_view v;

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        make_view(&v, cases[i].masters);
        expect(&v, cases[i].health, cases[i].words, cases[i].not_words);
        assert_int_equal(group_losses_left(&v), cases[i].losses_left);
    }
}

static void who_takes_no_part_advises_no_recovery(void **)
{
    struct raft_view v;

    make_view(&v, "fdd");
    v.role = MASTER_HALTED;
    snprintf(v.trouble, sizeof v.trouble, "superseded");
    expect(&v, "down", "superseded", "-recover");
}

static void a_notice_needs_an_operator(void **)
{
    struct raft_view v;

    make_view(&v, "Lff");
    snprintf(v.notices[v.notice_count++], RAFT_TEXT_MAX, "another key");
    expect(&v, "degraded", "another key", "down");
}

static void a_member_is_found_with_or_without_its_grpc_port(void **)
{
    struct raft_view v;

    make_view(&v, "Lff");
    assert_ptr_equal(member_named(&v, "m2:9333"), &v.members[1]);
    assert_ptr_equal(member_named(&v, "m3:9333.1"), &v.members[2]);
    assert_null(member_named(&v, "m2:933"));
    assert_null(member_named(&v, ""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_shape_of_a_group_has_its_advice),
        cmocka_unit_test(who_takes_no_part_advises_no_recovery),
        cmocka_unit_test(a_notice_needs_an_operator),
        cmocka_unit_test(a_member_is_found_with_or_without_its_grpc_port),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
