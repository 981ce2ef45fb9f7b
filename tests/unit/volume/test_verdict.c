/* Which version counts, for every pair out of a few. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "needle/check.h"
#include "volume/mend/verdict.h"

/* Between full members each wins over those before it. */
static const struct copy_row rising[] = {
    {.kind = ROW_NONE},
    {.kind = ROW_LIVE, .time_ns = 10, .checksum = 9},
    {.kind = ROW_TOMBSTONE, .time_ns = 20},
    {.kind = ROW_LIVE, .time_ns = 20, .checksum = 1},
    {.kind = ROW_LIVE, .time_ns = 20, .checksum = 2},
    {.kind = ROW_TOMBSTONE, .time_ns = 30},
};
static const struct copy_row *const none = &rising[0], *const older = &rising[1], *const tombstone = &rising[2];
static const struct copy_row *const newer = &rising[3];

static void test_full_members_judge_alike(void **state)
{
    const struct verdict_rules rules = {.cut_ns = 30}, early = {.cut_ns = 9};

    (void)state;
    for (size_t a = 0; a < ARRAY_LEN(rising); a++)
        for (size_t b = 0; b < ARRAY_LEN(rising); b++) {
            bool same = a == b || (rising[a].kind != ROW_LIVE && rising[b].kind != ROW_LIVE);

            assert_int_equal(verdict_of(&rules, &rising[a], &rising[b]), same ? VERDICT_LEAVE : a < b ? VERDICT_PULL : VERDICT_GIVE);
            assert_int_equal(verdict_of(&early, &rising[a], &rising[b]), VERDICT_LEAVE);
        }
}

static void test_a_filling_copy_yields_all_but_what_was_lost(void **state)
{
    struct verdict_rules rules = {.cut_ns = 30, .filling = true};

    (void)state;
    for (rules.vouched_ns = 19; rules.vouched_ns <= 20; rules.vouched_ns++) {
        enum verdict back = rules.vouched_ns == 20 ? VERDICT_GIVE : VERDICT_YIELD;

        assert_int_equal(verdict_of(&rules, newer, none), back);
        assert_int_equal(verdict_of(&rules, newer, older), back);
        assert_int_equal(verdict_of(&rules, tombstone, older), back);
        assert_int_equal(verdict_of(&rules, older, tombstone), VERDICT_PULL);
        assert_int_equal(verdict_of(&rules, none, tombstone), VERDICT_PULL);
        assert_int_equal(verdict_of(&rules, &rising[4], newer), VERDICT_PULL);
        assert_int_equal(verdict_of(&rules, newer, &(struct copy_row){.kind = ROW_UNREAD}), VERDICT_LEAVE);
    }
}

static void test_without_times_the_first_member_wins(void **state)
{
    const struct copy_row one = {.kind = ROW_LIVE, .checksum = 1}, two = {.kind = ROW_LIVE, .checksum = 2};
    struct verdict_rules rules = {.cut_ns = 30, .timeless = true};

    (void)state;
    assert_int_equal(verdict_of(&rules, &one, &two), VERDICT_GIVE);
    assert_int_equal(verdict_of(&rules, none, &two), VERDICT_PULL);
    rules.sister_first = true;
    assert_int_equal(verdict_of(&rules, &two, &one), VERDICT_PULL);
    assert_int_equal(verdict_of(&rules, &two, none), VERDICT_GIVE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_full_members_judge_alike),
        cmocka_unit_test(test_a_filling_copy_yields_all_but_what_was_lost),
        cmocka_unit_test(test_without_times_the_first_member_wins),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
