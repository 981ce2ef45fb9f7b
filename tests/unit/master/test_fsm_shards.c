/* Shard sets in the log: conditions, snapshots, and bytes that later versions must go on reading. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/raft/fsm.h"
#include "needle/err.h"

static struct fsm a;

static int setup(void **)
{
    for (uint32_t number = 1; number <= 100; number++)
        fsm_apply(&a, &(struct entry){ENTRY_LOCATION, .location = {.number = number}});
    return fsm_apply(&a, &(struct entry){ENTRY_FEATURE, .feature_version = FEATURE_SHARDS});
}

static int teardown(void **)
{
    fsm_release(&a);
    return 0;
}

static struct shard_record record_of(uint32_t volume_id, uint64_t id, uint32_t generation)
{
    struct shard_record r = {.id = id, .volume_id = volume_id, .generation = generation, .data_shards = 2, .parity_shards = 1};

    for (uint32_t shard = 0; shard < 3 && generation != 0; shard++)
        shard_record_put(&r, shard, shard + 1, HOLDER_ADMITTED);
    return r;
}

static struct set_record set_of(uint32_t volume_id, uint32_t generation, struct set_coding coding)
{
    return (struct set_record){
        .volume_id = volume_id, .generation = generation, .count = 1, .coding = coding, .members = {{.location = 1}}};
}

static int change(uint32_t replaces, struct shard_record r)
{
    struct codec c = {0};

    shard_change_code(&c, &replaces, &r);
    int rc = fsm_apply(&a, &(struct entry){ENTRY_SHARD_SETS, .changes = codec_written(&c)});

    codec_release(&c);
    return rc;
}

static int change_set(uint32_t replaces, struct set_record set)
{
    struct codec c = {0};

    set_change_code(&c, &replaces, &set);
    int rc = fsm_apply(&a, &(struct entry){ENTRY_SETS, .changes = codec_written(&c)});

    codec_release(&c);
    return rc;
}

static uint32_t generation_of(uint32_t volume_id, uint64_t id)
{
    struct shard_record r;

    fsm_shards_find(&a.shards, volume_id, id, &r);
    return r.generation;
}

static void a_change_needs_the_generation_that_it_names(void **)
{
    uint32_t empty = fsm_digest(&a);
    struct shard_record elsewhere = record_of(7, 5, 2);

    change(1, record_of(7, 5, 2));
    assert_int_equal(a.shards.count, 0);
    change(0, record_of(7, 5, 1));
    change(0, record_of(7, UINT64_MAX, 3));
    change(0, record_of(7, 1, 4));
    change(0, record_of(7, 5, 9));
    elsewhere.holders[0].location = 101;
    change(1, elsewhere);
    assert_true(generation_of(7, 5) == 1 && generation_of(7, UINT64_MAX) == 3 && generation_of(7, 1) == 4);
    assert_true(generation_of(8, 5) == 0 && generation_of(7, 4) == 0 && fsm_digest(&a) != empty);
    change(1, record_of(7, 5, 0));
    change(3, record_of(7, UINT64_MAX, 0));
    change(4, record_of(7, 1, 0));
    assert_true(fsm_digest(&a) == empty && a.shards.bytes == 0 && a.shards.count == 0 && a.shards.volumes.count == 0);
}

static void invalid_records_are_rejected(void **)
{
    struct shard_record wrong[7];

    for (size_t i = 0; i < 7; i++)
        wrong[i] = record_of(7, 5, 1);
    wrong[0].id = 0;
    wrong[1].parity_shards = FSM_SHARDS_MAX;
    wrong[2].holders[2].shard = 3;
    wrong[3].holders[2].shard = 1; /* admitted twice */
    wrong[4].flags = SHARD_SET_IS_DELETED;
    wrong[5].holders[0].role = HOLDER_OUTSIDE;
    wrong[6].holders[0].location = 0;
    for (size_t i = 0; i < 7; i++)
        assert_int_equal(change(0, wrong[i]), DFS_ECORRUPT);
    assert_int_equal(change_set(0, set_of(7, 1, (struct set_coding){{5, 6}, {SHARD_SET_CURRENT, SHARD_SET_CURRENT}, 0})),
                     DFS_ECORRUPT);
    assert_int_equal(change_set(0, set_of(7, 1, (struct set_coding){{5, 5}, {SHARD_SET_CURRENT, SHARD_SET_OLD}, 0})), DFS_ECORRUPT);
    assert_int_equal(change_set(0, set_of(7, 1, (struct set_coding){.ids = {5}})), DFS_ECORRUPT);
}

static void a_full_record_forgets_only_released_holders(void **)
{
    struct shard_record r = record_of(7, 5, 1);

    assert_true(shard_record_put(&r, 0, 4, HOLDER_RELEASED));
    for (uint32_t location = 5; r.count < FSM_HOLDERS_MAX; location++)
        assert_true(shard_record_put(&r, 0, location, HOLDER_FORMER));
    assert_true(shard_record_put(&r, 1, 99, HOLDER_INCOMING));
    assert_int_equal(shard_record_role(&r, 0, 4), HOLDER_OUTSIDE);
    assert_false(shard_record_put(&r, 2, 99, HOLDER_INCOMING));
    assert_true(shard_record_is_valid(&r) && shard_record_holder(&r, 2, HOLDER_ADMITTED) == 3);
}

/* Some of the shard sets belong to volumes without a replica set, before, between and after the others. */
static void a_snapshot_has_every_shard_set(void **)
{
    struct set_coding coding = {{0, 9}, {SHARD_SET_UNLISTED, SHARD_SET_CURRENT}, 3};
    struct codec snapshot = {0};
    struct fsm again = {0};
    struct set_record set;

    for (uint32_t id = 1; id <= 3000; id++) {
        if (id % 2 == 0 && id < 2900)
            change_set(0, set_of(id, 1, id % 4 == 0 ? coding : (struct set_coding){0}));
        change(0, record_of(id, 9, 1));
    }
    fsm_encode(&a, &snapshot);
    assert_int_equal(fsm_apply_bytes(&again, codec_written(&snapshot)), 0);
    assert_true(again.shards.count == 3000 && fsm_digest(&again) == fsm_digest(&a));
    assert_true(fsm_sets_find(&again.sets, 2000, &set) && set_coding_equal(&set.coding, &coding));
    assert_true(fsm_sets_next(&again.sets, 2000, &set) && !set_record_is_coded(&set));
    change_set(1, set_of(2000, 2, (struct set_coding){0}));
    assert_int_equal(a.sets.codings.count, again.sets.codings.count - 1);
    codec_release(&snapshot);
    fsm_release(&again);
}

static void the_bytes_stay(void **)
{
    static const char set_bytes[] = "\0\0\0\0"
                                    "\0\0\0\7"
                                    "\0\0\0\1"
                                    "\0\0\0\0\0\0\0\0"
                                    "\0\0\x81"
                                    "\0\0\0\1"
                                    "\3"
                                    "\0\0\0\0\0\0\0\5\2"
                                    "\0\0\0\0\0\0\0\6\4";
    static const char record_bytes[] = "\0\0\0\0"
                                       "\0\0\0\7"
                                       "\0\0\0\0\0\0\0\5"
                                       "\0\0\0\1"
                                       "\0\0\0\0\0\1\0\0"
                                       "\0\0\0\1"
                                       "\0\0\0\2"
                                       "\2\1\0\4"
                                       "\0\0\0\1"
                                       "\1\0\0\2"
                                       "\2\0\0\3"
                                       "\x62\0\0\4";
    struct set_record set = set_of(7, 1, (struct set_coding){{5, 6}, {SHARD_SET_CURRENT, SHARD_SET_CLOSED}, 3});
    struct shard_record r = record_of(7, 5, 1);
    struct codec c = {0};

    set_change_code(&c, &(uint32_t){0}, &set);
    assert_true(bytes_eq(codec_written(&c), bytes_of(set_bytes, SET_CHANGE_BYTES(1) + SET_CODING_BYTES)));
    codec_release(&c);
    r.shard_bytes = 65536;
    r.encoder = 1;
    r.verifier = 2;
    shard_record_put(&r, 2, 4, HOLDER_RELEASED);
    shard_change_code(&c, &(uint32_t){0}, &r);
    assert_true(bytes_eq(codec_written(&c), bytes_of(record_bytes, SHARD_CHANGE_BYTES(4))));
    codec_release(&c);
}

static void supersede(uint32_t volume_id, uint64_t encoded_ns)
{
    assert_int_equal(fsm_apply(&a, &(struct entry){ENTRY_SUPERSEDE, .superseded = {volume_id, encoded_ns}}), 0);
}

static void superseded_shards_stay_so_in_a_snapshot(void **)
{
    struct fsm copy = {0};
    struct codec c = {0};
    uint32_t digest = fsm_digest(&a);

    supersede(7, 100);
    supersede(7, 50);
    supersede(9, 0);
    assert_int_not_equal(fsm_digest(&a), digest);
    fsm_encode(&a, &c);
    assert_int_equal(fsm_apply_bytes(&copy, codec_written(&c)), 0);
    assert_true(fsm_supersedes(&copy, 7, 100) && fsm_supersedes(&copy, 7, 0) && fsm_supersedes(&copy, 9, 0));
    assert_false(fsm_supersedes(&copy, 7, 101) || fsm_supersedes(&copy, 8, 0));
    codec_release(&c);
    fsm_release(&copy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_change_needs_the_generation_that_it_names, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_records_are_rejected, setup, teardown),
        cmocka_unit_test(a_full_record_forgets_only_released_holders),
        cmocka_unit_test_setup_teardown(a_snapshot_has_every_shard_set, setup, teardown),
        cmocka_unit_test(the_bytes_stay),
        cmocka_unit_test_setup_teardown(superseded_shards_stay_so_in_a_snapshot, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
