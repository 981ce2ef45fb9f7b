/* Replica sets in the log: conditions, bytes that later versions must go on reading, and a million of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/group/agreed.h"
#include "needle/err.h"
#include "tests/support/journal_bytes.h"

static struct agreed a;

static int setup(void **state)
{
    (void)state;
    for (uint32_t number = 1; number <= AGREED_MEMBERS_MAX; number++)
        agreed_apply(&a, &(struct entry){ENTRY_PLACE, .place = {.number = number}});
    return agreed_apply(&a, &(struct entry){ENTRY_LEVEL, .level = LEVEL_SETS});
}

static int teardown(void **state)
{
    (void)state;
    agreed_release(&a);
    return 0;
}

static struct agreed_set set_of(uint32_t volume_id, uint32_t generation, uint32_t members)
{
    struct agreed_set set = {.volume_id = volume_id, .generation = generation, .collection = volume_id % 2};

    for (uint32_t place = 1; place <= members; place++)
        agreed_set_put(&set, place, ROLE_FULL);
    return set;
}

static int change(uint32_t replaces, struct agreed_set set)
{
    struct codec c = {0};
    int rc;

    set_change_code(&c, &replaces, &set);
    rc = agreed_apply(&a, &(struct entry){ENTRY_SETS, .changes = codec_written(&c)});
    codec_release(&c);
    return rc;
}

static struct agreed_set found(uint32_t volume_id)
{
    struct agreed_set set;

    agreed_sets_find(&a.sets, volume_id, &set);
    return set;
}

static void a_change_needs_the_generation_that_it_names(void **state)
{
    uint32_t empty = agreed_digest(&a);

    (void)state;
    change(1, set_of(7, 2, 1));
    assert_int_equal(found(7).generation, 0);
    change(0, set_of(7, 1, AGREED_MEMBERS_MAX));
    change(0, set_of(7, 1, 1));
    assert_int_equal(found(7).members[AGREED_MEMBERS_MAX - 1].place, AGREED_MEMBERS_MAX);
    assert_int_not_equal(agreed_digest(&a), empty);
    assert_int_equal(change(1, set_of(7, 1, 1)), DFS_ECORRUPT);
    assert_int_equal(change(1, set_of(7, 2, 0)), DFS_ECORRUPT);
    change(1, (struct agreed_set){.volume_id = 7, .generation = 2, .count = 1, .members = {{.place = 99}}});
    change(1, set_of(7, 2, 2));
    assert_int_equal(found(7).count, 2);
    change(2, set_of(7, 0, 0));
    assert_true(agreed_digest(&a) == empty && a.sets.bytes == 0 && a.sets.rows.page_count == 0);
}

static void a_drop_voids_what_was_on_its_way(void **state)
{
    (void)state;
    change(0, set_of(UINT32_MAX, 1, 2));
    change(0, set_of(2, 1, 2));
    agreed_apply(&a, &(struct entry){ENTRY_DROP, .collection = 1});
    change(1, set_of(UINT32_MAX, 2, 1));
    agreed_sets_doubt(&a.sets);
    assert_true(found(UINT32_MAX).flags == (SET_IS_DELETED | SET_IS_DROPPED) && found(UINT32_MAX).count == 2);
    assert_true(found(2).flags == SET_IS_UNSURE && !agreed_sets_in_collection(&a.sets, 1));
}

static void its_bytes_stay(void **state)
{
    static const uint8_t entry[] = {0, 10, 0, 1, 0, 0, 0, 31, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 3, 47, 16, 141, 207, 175, 219, 12, 21,
                                    10, 6, 2, 0, 0, 0, 1, 0x85, 0, 0, 2};
    struct agreed_set set;

    (void)state;
    assert_int_equal(agreed_apply_bytes(&a, bytes_of(entry, sizeof entry)), 0);
    set = found(7);
    assert_true(set.generation == 3 && set.collection == agreed_collection("photos") && agreed_copies(set.replication) == 2);
    assert_true(set.flags == (SET_IS_TOLD | SET_WAS_STRICT) && agreed_set_role(&set, 2) == ROLE_AWAITED && set.members[1].part == 5);
}

static void a_million_go_through_a_snapshot(void **state)
{
    const uint32_t count = 1u << 20;
    struct agreed again = {0};
    struct codec snapshot = {0};

    (void)state;
    for (uint32_t i = 0; i < count; i++)
        change(0, set_of((i ^ 0x55555) + 1, 1, 2));
    agreed_encode(&a, &snapshot);
    assert_in_range(snapshot.n, 31 * count, 32 * count);
    assert_int_equal(agreed_apply_bytes(&again, codec_written(&snapshot)), 0);
    assert_true(again.sets.rows.count == count && agreed_digest(&again) == agreed_digest(&a));
    codec_release(&snapshot);
    agreed_release(&again);
}

static uint32_t digest_of_file(struct codec *file)
{
    struct journal j = {0};
    struct agreed read = {0};
    uint32_t digest;

    assert_int_equal(journal_parse(codec_written(file), &j), 0);
    assert_int_equal(journal_replay(&j, &read), 0);
    digest = agreed_digest(&read);
    agreed_release(&read);
    journal_release(&j);
    codec_release(file);
    return digest;
}

static void a_snapshot_moves_on_and_outlasts_its_journal(void **state)
{
    struct snapshot s = {.index = JOURNAL_FIRST_INDEX, .term = 1, .roster_index = 1};
    struct journal j = {.group_id = 1, .self_id = 1, .term = 1};
    struct entry drop = {ENTRY_DROP, .collection = set_of(1, 1, 1).collection};
    struct journal_write w = {0};
    struct codec bytes = {0};

    (void)state;
    for (uint32_t id = 1; id <= 10000; id++) /* several pieces */
        change(0, set_of(id, 1, 1 + id % 5));
    agreed_encode(&a, &bytes);
    s.state = codec_written(&bytes);
    roster_put(&s.roster, &(struct member){.id = 1, .role = MEMBER_VOTER});
    assert_int_equal(journal_install(&j, &s), 0);
    codec_release(&bytes);
    assert_true(journal_take_bytes(&j, &bytes));
    assert_int_equal(digest_of_file(&bytes), agreed_digest(&a));

    agreed_apply(&a, &drop);
    entry_encode(&drop, &bytes);
    assert_int_equal(journal_put(&j, s.index + 1, &(struct journal_entry){1, JOURNAL_COMMAND, codec_written(&bytes)}), 0);
    codec_release(&bytes);
    j.commit++;
    assert_int_equal(journal_compact(&j, j.commit, 0), 0);
    journal_take(&j, &w);
    assert_false(journal_may_compact(&j));
    journal_release(&j);
    assert_int_equal(journal_write_whole(&w, journal_bytes_put, &bytes), 0);
    journal_write_release(&w);
    assert_int_equal(digest_of_file(&bytes), agreed_digest(&a));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_change_needs_the_generation_that_it_names), TEST(a_drop_voids_what_was_on_its_way), TEST(its_bytes_stay),
        TEST(a_million_go_through_a_snapshot), TEST(a_snapshot_moves_on_and_outlasts_its_journal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
