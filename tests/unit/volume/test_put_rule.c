/* Tests when a managed replica set has enough members for a put. */
#include "volume/replica/put_rule.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "needle/check.h"

#define ALL      MIN_REPLICAS_ALL
#define MAJORITY MIN_REPLICAS_MAJORITY
#define ONE      MIN_REPLICAS_ONE

/* Each peer is a letter: S in sync, B backfilling, and in lower case if it is unreachable. */
static enum put_decision decide(enum min_replicas setting, uint32_t wanted, const char *peers)
{
    struct set_view set = {.role = SET_IN_SYNC, .min_replicas = setting};
    uint32_t unreachable = 0;

    for (; peers[set.count] != '\0'; set.count++) {
        set.full += strchr("Ss", peers[set.count]) != NULL;
        unreachable |= (uint32_t)(strchr("sb", peers[set.count]) != NULL) << set.count;
    }
    return put_rule_decide(&set, wanted, unreachable);
}

static void test_by_the_table(void **)
{
    static const struct {
        enum min_replicas setting;
        uint32_t wanted;
        const char *peers;
        enum put_decision decision;
    } rows[] = {
        {ALL, 3, "SS", PUT_SEND},
        {ALL, 3, "SB", PUT_SEND},
        {ALL, 3, "S", PUT_REJECT},
        {ALL, 3, "Ss", PUT_REJECT},
        {MAJORITY, 2, "S", PUT_SEND},
        {MAJORITY, 2, "B", PUT_SEND},
        {MAJORITY, 2, "s", PUT_REJECT},
        {MAJORITY, 2, "", PUT_REJECT},
        {MAJORITY, 3, "S", PUT_SEND},
        {MAJORITY, 3, "BB", PUT_SEND},
        {MAJORITY, 3, "Ss", PUT_AWAIT_OUT},
        {MAJORITY, 3, "sS", PUT_AWAIT_OUT},
        {MAJORITY, 3, "Sb", PUT_AWAIT_OUT},
        {MAJORITY, 3, "B", PUT_AWAIT_IN},
        {MAJORITY, 3, "sB", PUT_AWAIT_IN},
        {MAJORITY, 3, "ss", PUT_REJECT},
        {MAJORITY, 3, "s", PUT_REJECT},
        {MAJORITY, 3, "b", PUT_REJECT},
        {MAJORITY, 3, "", PUT_REJECT},
        {MAJORITY, 4, "SS", PUT_SEND},
        {MAJORITY, 4, "Sss", PUT_REJECT},
        {MAJORITY, 5, "SsSs", PUT_AWAIT_OUT},
        {ONE, 2, "", PUT_SEND},
        {ONE, 2, "s", PUT_AWAIT_OUT},
        {ONE, 3, "ss", PUT_AWAIT_OUT},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (decide(rows[i].setting, rows[i].wanted, rows[i].peers) != rows[i].decision)
            fail_msg("row %zu, '%s'", i, rows[i].peers);
}

static void test_a_server_counts_once(void **)
{
    static const struct peer a = {.at.url = "a:1"}, b = {.at.url = "b:1"}, b_again = {.at.url = "b:1"}, c = {.at.url = "c:1"};
    struct set_view set = {.count = 4, .peers = {&b, &c, &b_again, &a}};

    assert_int_equal(put_rule_duplicates(&set, "a:1"), 0xc);
    set.count = 2;
    assert_int_equal(put_rule_duplicates(&set, "a:1"), 0);
}

static void test_only_in_sync_members_replace_a_full_one(void **)
{
    struct set_view set = {.role = SET_IN_SYNC, .min_replicas = MAJORITY, .full = 2, .count = 2};

    assert_true(put_rule_can_exclude(&set, 3, 2, true));
    assert_true(put_rule_can_exclude(&set, 3, 0, false));
    assert_false(put_rule_can_exclude(&set, 3, 2, false));
    set.full = 1; /* the second peer is being backfilled */
    assert_true(put_rule_can_exclude(&set, 3, 2, true));
    assert_false(put_rule_can_exclude(&set, 3, 1, true));
    set.min_replicas = ALL;
    assert_false(put_rule_can_exclude(&set, 3, 2, true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_by_the_table), cmocka_unit_test(test_a_server_counts_once),
                                       cmocka_unit_test(test_only_in_sync_members_replace_a_full_one)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
