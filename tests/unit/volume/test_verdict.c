/* Tests which version wins, for every pair from a small set. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "needle/check.h"
#include "volume/repair/verdict.h"

/* Between full members each wins over those before it. */
static const struct replica_entry rising[] = {
    {.kind = ENTRY_ABSENT},
    {.kind = ENTRY_LIVE, .time_ns = 10, .checksum = 9},
    {.kind = ENTRY_TOMBSTONE, .time_ns = 20},
    {.kind = ENTRY_LIVE, .time_ns = 20, .checksum = 1},
    {.kind = ENTRY_LIVE, .time_ns = 20, .checksum = 2},
    {.kind = ENTRY_TOMBSTONE, .time_ns = 30},
};
static const struct replica_entry *const none = &rising[0], *const older = &rising[1], *const tombstone = &rising[2];
static const struct replica_entry *const newer = &rising[3];

static void test_full_members_judge_alike(void **)
{
    const struct verdict_rules rules = {.watermark_ns = 30}, early = {.watermark_ns = 9};

    for (size_t a = 0; a < ARRAY_LEN(rising); a++)
        for (size_t b = 0; b < ARRAY_LEN(rising); b++) {
            bool same = a == b || (rising[a].kind != ENTRY_LIVE && rising[b].kind != ENTRY_LIVE);

            assert_int_equal(verdict_of(&rules, &rising[a], &rising[b]), same ? VERDICT_LEAVE : a < b ? VERDICT_PULL : VERDICT_GIVE);
            assert_int_equal(verdict_of(&early, &rising[a], &rising[b]), VERDICT_LEAVE);
        }
}

static void test_a_backfilling_replica_yields_all_but_what_was_lost(void **)
{
    struct verdict_rules rules = {.watermark_ns = 30, .backfilling = true};

    for (rules.mine.agreed_ns = 19; rules.mine.agreed_ns <= 20; rules.mine.agreed_ns++) {
        enum verdict back = rules.mine.agreed_ns == 20 ? VERDICT_GIVE : VERDICT_YIELD;

        assert_int_equal(verdict_of(&rules, newer, none), back);
        assert_int_equal(verdict_of(&rules, newer, older), back);
        assert_int_equal(verdict_of(&rules, tombstone, older), back);
        assert_int_equal(verdict_of(&rules, older, tombstone), VERDICT_PULL);
        assert_int_equal(verdict_of(&rules, none, tombstone), VERDICT_PULL);
        assert_int_equal(verdict_of(&rules, &rising[4], newer), VERDICT_PULL);
        assert_int_equal(verdict_of(&rules, newer, &(struct replica_entry){.kind = ENTRY_UNREAD}), VERDICT_LEAVE);
    }
}

static void test_a_source_vouches_only_for_the_time_since_its_opening(void **)
{
    struct verdict_rules rules = {.watermark_ns = 30, .backfilling = true, .mine.agreed_ns = 10, .theirs.opened_ns = 21};

    assert_int_equal(verdict_of(&rules, newer, none), VERDICT_GIVE);
    assert_int_equal(verdict_of(&rules, tombstone, older), VERDICT_GIVE);
    rules.mine.agreed_ns = 9; /* the source may have taken `older` later, by a slow clock */
    assert_int_equal(verdict_of(&rules, newer, older), VERDICT_YIELD);
    rules.theirs.forgot_ns = 19;
    assert_int_equal(verdict_of(&rules, newer, none), VERDICT_GIVE);
    rules.theirs.forgot_ns = 20;
    rules.source_lost = true;
    assert_int_equal(verdict_of(&rules, newer, none), VERDICT_YIELD);
}

static void test_of_two_cookies_at_most_one_gives_way(void **)
{
    const struct replica_history pasts[] = {{.opened_ns = 30}, {.opened_ns = 5}, {.opened_ns = 40, .agreed_ns = 20}};
    struct replica_entry other = *newer;

    other.hash++;
    for (size_t a = 0; a < ARRAY_LEN(pasts); a++)
        for (size_t b = 0; b < ARRAY_LEN(pasts); b++) {
            struct verdict_rules rules = {.watermark_ns = 30, .mine = pasts[a], .theirs = pasts[b]};

            assert_int_equal(verdict_of(&rules, newer, &other), VERDICT_LEAVE);
            rules.by_hash = true;
            assert_int_equal(verdict_of(&rules, newer, &other), a < b ? VERDICT_TORN : VERDICT_LEAVE);
        }
}

static void test_without_times_the_first_member_wins(void **)
{
    const struct replica_entry one = {.kind = ENTRY_LIVE, .checksum = 1}, two = {.kind = ENTRY_LIVE, .checksum = 2};
    struct verdict_rules rules = {.watermark_ns = 30, .timeless = true};

    assert_int_equal(verdict_of(&rules, &one, &two), VERDICT_GIVE);
    assert_int_equal(verdict_of(&rules, none, &two), VERDICT_PULL);
    rules.peer_first = true;
    assert_int_equal(verdict_of(&rules, &two, &one), VERDICT_PULL);
    assert_int_equal(verdict_of(&rules, &two, none), VERDICT_GIVE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_full_members_judge_alike),
        cmocka_unit_test(test_a_backfilling_replica_yields_all_but_what_was_lost),
        cmocka_unit_test(test_a_source_vouches_only_for_the_time_since_its_opening),
        cmocka_unit_test(test_of_two_cookies_at_most_one_gives_way),
        cmocka_unit_test(test_without_times_the_first_member_wins),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
