/* Replica sets in the log: conditions, bytes that later versions must go on reading, and a million of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/raft/fsm.h"
#include "needle/err.h"
#include "tests/support/raftlog_bytes.h"

static struct fsm a;

static int setup(void **)
{
    for (uint32_t number = 1; number <= FSM_MEMBERS_MAX; number++)
        fsm_apply(&a, &(struct entry){ENTRY_LOCATION, .location = {.number = number}});
    return fsm_apply(&a, &(struct entry){ENTRY_FEATURE, .feature_version = FEATURE_SETS});
}

static int teardown(void **)
{
    fsm_release(&a);
    return 0;
}

static struct set_record set_of(uint32_t volume_id, uint32_t generation, uint32_t members)
{
    struct set_record set = {.volume_id = volume_id, .generation = generation, .collection = volume_id % 2};

    for (uint32_t place = 1; place <= members; place++)
        set_record_put(&set, place, ROLE_FULL);
    return set;
}

static int change(uint32_t replaces, struct set_record set)
{
    struct codec c = {0};
    int rc;

    set_change_code(&c, &replaces, &set);
    rc = fsm_apply(&a, &(struct entry){ENTRY_SETS, .changes = codec_written(&c)});
    codec_release(&c);
    return rc;
}

static struct set_record found(uint32_t volume_id)
{
    struct set_record set;

    fsm_sets_find(&a.sets, volume_id, &set);
    return set;
}

static void a_change_needs_the_generation_that_it_names(void **)
{
    uint32_t empty = fsm_digest(&a);

    change(1, set_of(7, 2, 1));
    assert_int_equal(found(7).generation, 0);
    change(0, set_of(7, 1, FSM_MEMBERS_MAX));
    change(0, set_of(7, 1, 1));
    assert_int_equal(found(7).members[FSM_MEMBERS_MAX - 1].location, FSM_MEMBERS_MAX);
    assert_int_not_equal(fsm_digest(&a), empty);
    assert_int_equal(change(1, set_of(7, 1, 1)), DFS_ECORRUPT);
    assert_int_equal(change(1, set_of(7, 2, 0)), DFS_ECORRUPT);
    change(1, (struct set_record){.volume_id = 7, .generation = 2, .count = 1, .members = {{.location = 99}}});
    change(1, set_of(7, 2, 2));
    assert_int_equal(found(7).count, 2);
    change(2, set_of(7, 0, 0));
    assert_true(fsm_digest(&a) == empty && a.sets.bytes == 0 && a.sets.rows.page_count == 0);
}

static void a_drop_voids_what_was_on_its_way(void **)
{
    change(0, set_of(UINT32_MAX, 1, 2));
    change(0, set_of(2, 1, 2));
    fsm_apply(&a, &(struct entry){ENTRY_DROP, .collection = 1});
    change(1, set_of(UINT32_MAX, 2, 1));
    fsm_sets_mark_unconfirmed(&a.sets);
    assert_true(found(UINT32_MAX).flags == (SET_IS_DELETED | SET_IS_DROPPED) && found(UINT32_MAX).count == 2);
    assert_true(found(2).flags == SET_IS_UNCONFIRMED && !fsm_sets_in_collection(&a.sets, 1));

    struct fsm_sets without_rows = a.sets; /* a collection that has no volume is not searched for */

    without_rows.rows.pages = NULL;
    assert_true(fsm_sets_in_collection(&a.sets, 0) != 0 && fsm_sets_in_collection(&without_rows, 1) == 0);
}

static void its_bytes_stay(void **)
{
    static const uint8_t entry[] = {0, 10, 0, 1, 0, 0, 0, 31, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 3, 47, 16, 141, 207, 175, 219, 12, 21,
                                    10, 6, 2, 0, 0, 0, 1, 0x85, 0, 0, 2};
    struct set_record set;

    assert_int_equal(fsm_apply_bytes(&a, bytes_of(entry, sizeof entry)), 0);
    set = found(7);
    assert_true(set.generation == 3 && set.collection == fsm_collection_hash("photos") && fsm_replica_count(set.replication) == 2);
    assert_true(set.flags == (SET_IS_PUBLISHED | SET_WAS_MANAGED) && set_record_role(&set, 2) == ROLE_EXPECTED &&
                set.members[1].part == 5);
}

static void a_million_go_through_a_snapshot(void **)
{
    const uint32_t count = 1u << 20;
    struct fsm again = {0};
    struct codec snapshot = {0};

    for (uint32_t i = 0; i < count; i++)
        change(0, set_of((i ^ 0x55555) + 1, 1, 2));
    fsm_encode(&a, &snapshot);
    assert_in_range(snapshot.n, 31 * count, 32 * count);
    assert_int_equal(fsm_apply_bytes(&again, codec_written(&snapshot)), 0);
    assert_true(again.sets.rows.count == count && fsm_digest(&again) == fsm_digest(&a));
    codec_release(&snapshot);
    fsm_release(&again);
}

static uint32_t digest_of_file(struct codec *file)
{
    struct raftlog j = {0};
    struct fsm read = {0};
    uint32_t digest;

    assert_int_equal(raftlog_parse(codec_written(file), &j), 0);
    assert_int_equal(raftlog_replay(&j, &read), 0);
    digest = fsm_digest(&read);
    fsm_release(&read);
    raftlog_release(&j);
    codec_release(file);
    return digest;
}

static void a_snapshot_moves_on_and_outlasts_its_log(void **)
{
    struct snapshot s = {.index = RAFTLOG_FIRST_INDEX, .term = 1, .members_index = 1};
    struct raftlog j = {.raft_cluster_id = 1, .self_id = 1, .term = 1};
    struct entry drop = {ENTRY_DROP, .collection = set_of(1, 1, 1).collection};
    struct raftlog_write w = {0};
    struct codec bytes = {0};

    for (uint32_t id = 1; id <= 10000; id++) /* several pieces */
        change(0, set_of(id, 1, 1 + id % 5));
    fsm_encode(&a, &bytes);
    s.state = codec_written(&bytes);
    member_list_put(&s.member_list, &(struct member){.id = 1, .role = MEMBER_VOTER});
    assert_int_equal(raftlog_install(&j, &s), 0);
    codec_release(&bytes);
    assert_true(journal_take_bytes(&j, &bytes));
    assert_int_equal(digest_of_file(&bytes), fsm_digest(&a));

    fsm_apply(&a, &drop);
    entry_encode(&drop, &bytes);
    assert_int_equal(raftlog_put(&j, s.index + 1, &(struct raftlog_entry){1, RAFTLOG_COMMAND, codec_written(&bytes)}), 0);
    codec_release(&bytes);
    j.commit++;
    assert_int_equal(raftlog_compact(&j, j.commit, 0), 0);
    raftlog_take(&j, &w);
    assert_false(raftlog_may_compact(&j));
    raftlog_release(&j);
    assert_int_equal(raftlog_write_whole(&w, journal_bytes_put, &bytes), 0);
    raftlog_write_release(&w);
    assert_int_equal(digest_of_file(&bytes), fsm_digest(&a));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_change_needs_the_generation_that_it_names),
        TEST(a_drop_voids_what_was_on_its_way),
        TEST(its_bytes_stay),
        TEST(a_million_go_through_a_snapshot),
        TEST(a_snapshot_moves_on_and_outlasts_its_log),
    };

    return cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
