/* Each limit of the masters' state is noted, rejects only growth, outlasts a restart, and yields to a deletion.  The limits
 * of sizes are lowered by adding to the counted bytes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "master/health/state_limits.h"
#include "master/raft/fsm_room.h"
#include "master/topology/disk_types.h"

#define FITTING 100u /* volumes */
#define MEMBERS 3u

static struct fsm a;

static void add_location(uint32_t number)
{
    assert_int_equal(fsm_apply(&a, &(struct entry){ENTRY_LOCATION, .location = {.number = number}}), 0);
}

static int set_up(void **)
{
    for (uint32_t number = 1; number <= MEMBERS + 1; number++)
        add_location(number);
    return fsm_apply(&a, &(struct entry){ENTRY_FEATURE, .feature_version = FEATURE_SHARDS});
}

static int tear_down(void **)
{
    fsm_release(&a);
    return 0;
}

static void restart(void)
{
    struct codec snapshot = {0};

    fsm_encode(&a, &snapshot);
    fsm_release(&a);
    assert_int_equal(fsm_apply_bytes(&a, codec_written(&snapshot)), 0);
    codec_release(&snapshot);
}

static bool is_noted(const char *text)
{
    static struct findings found;

    memset(&found, 0, sizeof found);
    check_state_limits(&a, &found);
    assert_true(found.count <= 1 && found.verdict == SEVERITY_FINE);
    return found.count == 1 && strstr(found.list[0].what, text) != NULL;
}

static void apply(enum entry_op op, struct codec *changes)
{
    assert_int_equal(fsm_apply(&a, &(struct entry){op, .changes = codec_written(changes)}), 0);
    codec_release(changes);
}

/* Does what a leader would.  Without members, it removes the set.  Returns whether the change has taken effect. */
static bool change_set(uint32_t volume_id, uint32_t members)
{
    struct set_record before, after = {.volume_id = volume_id};
    struct codec changes = {0};

    fsm_sets_find(&a.sets, volume_id, &before);
    after.generation = members > 0 ? before.generation + 1 : 0;
    for (uint32_t location = 1; location <= members; location++)
        set_record_put(&after, location, ROLE_FULL);
    if (!fsm_admits_set(&a.sets, &before, &after))
        return false;
    set_change_code(&changes, &before.generation, &after);
    apply(ENTRY_SETS, &changes);
    fsm_sets_find(&a.sets, volume_id, &before);
    return before.generation == after.generation;
}

/* The same for a shard set of the code 2+1.  A further member is the target of a repair. */
static bool change_shard_set(uint32_t volume_id, uint32_t members)
{
    struct shard_record before, after = {.id = 1, .volume_id = volume_id, .data_shards = 2, .parity_shards = 1};
    struct codec changes = {0};

    fsm_shards_find(&a.shards, volume_id, after.id, &before);
    after.generation = members > 0 ? before.generation + 1 : 0;
    for (uint32_t i = 0; i < members; i++)
        shard_record_put(&after, i % MEMBERS, i + 1, i < MEMBERS ? HOLDER_ADMITTED : HOLDER_INCOMING);
    if (!fsm_admits_shard_set(&a.shards, &before, &after))
        return false;
    shard_change_code(&changes, &before.generation, &after);
    apply(ENTRY_SHARD_SETS, &changes);
    fsm_shards_find(&a.shards, volume_id, after.id, &before);
    return before.generation == after.generation;
}

static void run_into_limit(bool (*change)(uint32_t, uint32_t), uint64_t *bytes, uint64_t added_bytes, const char *note)
{
    assert_false(is_noted(""));
    *bytes += added_bytes;
    assert_true(is_noted(note));
    for (uint32_t id = 1; id <= FITTING; id++)
        assert_true(change(id, MEMBERS));
    assert_false(change(FITTING + 1, MEMBERS));

    restart();
    *bytes += added_bytes;
    assert_false(change(FITTING + 1, MEMBERS));
    for (uint32_t id = 1; id <= FITTING; id++)
        assert_true(change(id, MEMBERS + 1));
    for (uint32_t id = 1; id <= FITTING / 4; id++)
        assert_true(change(id, 0));
    assert_true(change(FITTING + 1, MEMBERS));
}

static void a_full_list_of_volumes_is_still_repaired(void **)
{
    run_into_limit(change_set, &a.sets.bytes, FSM_NEW_SETS_BYTES_MAX - FITTING * SET_CHANGE_BYTES(MEMBERS),
                   "list of volumes has used 99 %");
}

static void a_full_list_of_coded_volumes_is_still_repaired(void **)
{
    run_into_limit(change_shard_set, &a.shards.bytes, FSM_NEW_SHARDS_BYTES_MAX - FITTING * SHARD_CHANGE_BYTES(MEMBERS),
                   "list of coded volumes has used 99 %");
}

static void many_policies_are_noted(void **)
{
    struct policy_change c = {POLICY_QUOTA, {.fields = POLICY_QUOTA, .quota_bytes = 1}};

    for (uint32_t i = 0; i < 3277; i++) {
        assert_false(is_noted(""));
        snprintf(c.to.collection, sizeof c.to.collection, "c%u", i);
        assert_int_equal(fsm_apply(&a, &(struct entry){ENTRY_POLICY, .policy_change = c}), 0);
    }
    assert_true(is_noted("3277 policies, and the limit is 4096"));
}

static void known_directories_work_at_their_limit(void **)
{
    for (uint32_t number = a.location_count + 1; number <= FSM_LOCATIONS_MAX + 1; number++)
        add_location(number);
    restart();
    assert_true(is_noted("131072 present and former data directories"));
    assert_true(change_set(1, MEMBERS));
}

/* A master forgets the types when it restarts, and so has room again once one is no longer reported. */
static void a_further_disk_type_counts_as_hdd(void **)
{
    struct disk_types types = {0};
    char name[16];

    for (uint32_t type = 1; type < 32; type++) {
        snprintf(name, sizeof name, "t%u", type);
        assert_int_equal(disk_types_add(&types, name), type);
    }
    assert_int_equal(disk_types_add(&types, "more"), DISK_TYPE_HDD);
    assert_int_equal(disk_types_add(&types, "t31"), 31);
    assert_int_equal(disk_types_add(&types, DISK_TYPE_JOURNAL_NAME), DISK_TYPE_JOURNAL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_full_list_of_volumes_is_still_repaired),
        TEST(a_full_list_of_coded_volumes_is_still_repaired),
        TEST(many_policies_are_noted),
        TEST(known_directories_work_at_their_limit),
        cmocka_unit_test(a_further_disk_type_counts_as_hdd),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
