/* The collections of a file system and its subvolumes at the holder: what results name, and whose space is freed. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/store/placement.h"
#include "gateway/fs/store/trash.h"
#include "tests/support/fs_subvolume_rig.h"

#define FAST       "fs@fast"
#define SLOW       "fs@slow"
#define HALF       (FS_NEEDLE_BYTES / 2)
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static uint64_t fast, plain;

static uint32_t set_collection(uint64_t subvolume, const char *name)
{
    return RIG_CALL(SET_COLLECTION, SetCollection, set_collection, .subvolume = subvolume, .collection = (char *)name)->error;
}

static int set_up(void **)
{
    rig_start();
    rig.holder.is_on_ssd = true;
    fast = rig_subvolume("fast", 0, 0);
    plain = rig_subvolume("plain", 0, 0);
    return (int)set_collection(fast, FAST);
}

static int tear_down(void **)
{
    rig_check();
    rig_stop();
    return 0;
}

static struct fs_space *space_of(const char *name)
{
    FS_COLLECTIONS_EACH (&rig.holder, c)
        if (strcmp(c->name, name) == 0)
            return &c->space;
    fail_msg("the holder does not know '%s'", name);
    return NULL;
}

static void set_room(const char *name, uint64_t room_bytes)
{
    *space_of(name) = (struct fs_space){.room_bytes = room_bytes, .margin_bytes = 2};
    rig_pass(FS_JOB_SPACE);
}

static const char *collection_of_file(uint64_t id)
{
    return RIG_CALL(GET_INODE, GetInode, get_inode, .inode = id)->collection;
}

static const Fs__Usage *usage_of(uint64_t subvolume)
{
    return RIG_CALL(POLL, Poll, poll, .subvolume = subvolume)->subvolume_usage;
}

static const Fs__Subvolume *get(uint64_t id)
{
    return RIG_CALL(GET_SUBVOLUME, GetSubvolume, get_subvolume, .id = id)->subvolumes[0];
}

static uint64_t make_half_dead_file(uint64_t directory, const char *name)
{
    uint64_t id = rig_make(directory, name, S_IFREG);

    assert_int_equal(rig_write(id, 0, FS_NEEDLE_BYTES, 1, 0)->error, 0);
    assert_int_equal(RIG_CALL(PUNCH, Punch, punch, .inode = id, .length = HALF)->error, 0);
    return id;
}

static Fs__Result *defer(uint64_t id)
{
    static uint8_t data[100];
    Fs__Extent *e = FS_MESSAGE(Extent, extent, .offset = 1u << 20, .length = sizeof data, .data = {sizeof data, data});

    return RIG_CALL(COMMIT, Commit, commit, .inode = id, .n_extents = 1, .extents = &e, .defers = true);
}

static void a_subvolume_follows_its_file_system_unless_it_names_a_collection(void **)
{
    uint64_t outside = rig_make(FS_ROOT_ID, "f", S_IFREG), inside = rig_make(plain, "f", S_IFREG);
    const Fs__Result *created = rig_create(fast, "f", S_IFREG);
    uint64_t own = created->inodes[0]->id;

    assert_string_equal(created->collection, FAST);
    assert_string_equal(collection_of_file(inside), "");
    assert_int_equal(set_collection(0, SLOW), 0);
    assert_string_equal(collection_of_file(outside), SLOW);
    assert_string_equal(collection_of_file(inside), SLOW);
    assert_string_equal(rig_write(own, 0, 10, 1, 0)->collection, FAST);
    assert_int_equal(set_collection(plain, "fs"), 0);
    assert_string_equal(collection_of_file(inside), "");
    assert_int_equal(set_collection(fast, ""), 0);
    rig_take_over();
    assert_string_equal(collection_of_file(own), SLOW);
    assert_string_equal(usage_of(fast)->collection, SLOW);
    assert_string_equal(RIG_CALL(GET_COLLECTION, GetCollection, get_collection, .subvolume = fast)->collection, SLOW);
}

static void only_a_command_sets_only_valid_names(void **)
{
    char name[JOURNAL_NAME_MAX + 10] = "fs@";

    memset(name + 3, 'x', JOURNAL_NAME_MAX);
    assert_int_equal(set_collection(plain, name), EINVAL);
    assert_int_equal(set_collection(plain, "fs@"), EINVAL);
    assert_int_equal(set_collection(0, "fs@a@b"), EINVAL);
    assert_int_equal(set_collection(0, "fs@a&disk=ssd"), EINVAL);
    assert_int_equal(set_collection(FS_ROOT_ID, FAST), ENOENT);
    rig_confine(plain);
    assert_int_equal(set_collection(plain, FAST), EPERM);
    assert_int_equal(RIG_CALL(GET_COLLECTION, GetCollection, get_collection, .subvolume = fast)->error, EPERM);
}

static void a_row_remembers_a_bounded_number_of_earlier_collections(void **)
{
    char name[32];

    assert_int_equal(set_collection(fast, SLOW), 0);
    assert_int_equal(get(fast)->placement->n_earlier, 0); /* it was empty */
    rig_make(fast, "f", S_IFREG);
    for (uint32_t i = 0; i < 10; i++)
        assert_int_equal(set_collection(fast, i % 2 == 0 ? FAST : SLOW), 0);
    assert_int_equal(get(fast)->placement->n_earlier, 2);
    for (uint32_t i = 0; i < 2 * FS_EARLIER_COLLECTIONS_MAX; i++) {
        snprintf(name, sizeof name, "fs@%u", i);
        assert_int_equal(set_collection(fast, name), 0);
    }
    assert_int_equal(get(fast)->placement->n_earlier, FS_EARLIER_COLLECTIONS_MAX);
}

static void a_full_collection_stops_only_its_own_writers(void **)
{
    uint64_t own = rig_make(fast, "f", S_IFREG), other = rig_make(plain, "f", S_IFREG);

    set_room(FAST, 0);
    assert_true(usage_of(fast)->expects_room);
    rig.now_ms += FS_FULL_GRACE_MS;
    assert_int_equal(rig_write(other, 0, FS_NEEDLE_BYTES, 1, 0)->error, 0);
    assert_int_equal(rig_write(other, 0, FS_NEEDLE_BYTES, 1, 0)->error, 0); /* what this frees is no help */
    assert_true(usage_of(fast)->is_full && !usage_of(plain)->is_full);
    assert_int_equal(defer(own)->error, FS_NOT_DEFERRED);
    assert_int_equal(defer(other)->error, 0);
    set_room(FAST, UINT64_MAX);
    set_room("", 0);
    assert_int_equal(defer(own)->error, 0);
    assert_int_equal(defer(other)->error, FS_NOT_DEFERRED);
}

static void discard_file(uint64_t directory)
{
    assert_int_equal(rig_write(rig_make(directory, "f", S_IFREG), 0, 100, 1, 0)->error, 0);
    assert_int_equal(rig_unlink(directory, "f", false)->error, 0);
    rig.now_ms++;
}

static void survey(void)
{
    struct fullest_subvolumes fullest = {0};
    struct rig_step s = {FS_JOB_SUBVOLUME_SURVEY, .before = {.limit = 512, .wait_ms = SWEEP_NEVER, .sums = &fullest}};

    assert_int_equal(memory_map_run(rig_run_step, &s), 0);
    assert_false(s.after.continues);
}

static void only_the_trash_in_a_full_collection_goes_early(void **)
{
    uint64_t moved = rig_subvolume("moved", 0, 0);

    rig_call(FS_CALL(UNREGISTER_CLIENT, unregister_client, FS_MESSAGE(Unregister, unregister)));
    rig_use_no_key();
    assert_int_equal(set_collection(moved, FAST), 0);
    for (int i = 0; i < 3; i++) {
        discard_file(plain);
        discard_file(fast);
        discard_file(moved);
    }
    assert_int_equal(set_collection(moved, SLOW), 0);
    rig_take_over();
    survey();
    set_room(FAST, 0);
    rig.now_ms += FS_TRASH_MIN_MS;
    rig_sweep();
    assert_int_equal(get(plain)->counters->trash_files, 3);
    assert_int_equal(get(fast)->counters->trash_files + get(moved)->counters->trash_files, 0);
    discard_file(fast);
    set_room(FAST, UINT64_MAX);
    set_room("", 0);
    rig.now_ms += FS_TRASH_MIN_MS;
    rig_sweep();
    assert_int_equal(get(plain)->counters->trash_files, 0);
    assert_int_equal(get(fast)->counters->trash_files, 1);
}

static void only_a_removed_subvolume_in_a_full_collection_goes_early(void **)
{
    assert_int_equal(RIG_CALL(REMOVE_SUBVOLUME, RemoveSubvolume, remove_subvolume, .id = plain)->error, 0);
    rig.now_ms++;
    assert_int_equal(RIG_CALL(REMOVE_SUBVOLUME, RemoveSubvolume, remove_subvolume, .id = fast)->error, 0);
    set_room(FAST, 0);
    rig.now_ms += FS_LAST_RESORT_MS;
    rig_pass(FS_JOB_SUBVOLUMES);
    assert_int_equal(RIG_CALL(RESTORE_SUBVOLUME, RestoreSubvolume, restore_subvolume, .id = fast)->error, ENOENT);
    assert_int_equal(RIG_CALL(RESTORE_SUBVOLUME, RestoreSubvolume, restore_subvolume, .id = plain)->error, 0);
}

/* The bytes that the cleaner would be asked to write to the collection now.  It is asked for no other. */
static uint64_t planned_bytes(const char *collection, const char *avoided)
{
    const Fs__Result *r;
    uint64_t bytes = 0;

    rig.now_ms += RIG_HOUR_MS / 30;
    rig_pass(FS_JOB_SPACE);
    do {
        r = RIG_CALL(PLAN_CLEANING, PlanCleaning, plan_cleaning, .n_avoided = avoided != NULL, .avoided = (char **)&avoided);
        for (size_t i = 0; r->layout != NULL && i < r->layout->n_extents; i++) {
            assert_string_equal(r->collection, collection);
            bytes += r->layout->extents[i]->length;
        }
    } while (r->has_more);
    return bytes;
}

static void a_pass_cleans_the_needles_of_one_collection(void **)
{
    make_half_dead_file(plain, "f");
    make_half_dead_file(fast, "old");
    set_room(FAST, 1);
    assert_int_equal(planned_bytes(FAST, FAST), 0);
    assert_int_equal(planned_bytes(FAST, NULL), HALF);

    /* The old needle is copied to the present collection, unless that is low too, and never for the sake of that. */
    assert_int_equal(set_collection(fast, SLOW), 0);
    assert_int_equal(planned_bytes(SLOW, NULL), HALF);
    set_room(SLOW, 1);
    assert_int_equal(planned_bytes(SLOW, NULL), 0);
    make_half_dead_file(fast, "new");
    assert_int_equal(planned_bytes(SLOW, NULL), HALF);
}

static void each_drain_names_its_collection(void **)
{
    uint64_t truncated = rig_make(fast, "truncated", S_IFREG);
    char *avoided = (char *)FAST;

    assert_int_equal(defer(rig_make(fast, "f", S_IFREG))->error, 0);
    assert_int_equal(defer(rig_make(plain, "f", S_IFREG))->error, 0);
    assert_int_equal(defer(truncated)->error, 0);
    assert_int_equal(RIG_CALL(RESIZE, Resize, resize, .inode = truncated)->error, 0);
    const Fs__Result *r = RIG_CALL(PLAN_DRAIN, PlanDrain, plan_drain);

    assert_int_equal(r->n_drains, 3);
    for (size_t i = 0; i < r->n_drains; i++)
        assert_string_equal(r->drains[i]->collection, i == 1 ? "" : FAST);
    r = RIG_CALL(PLAN_DRAIN, PlanDrain, plan_drain, .n_avoided = 1, .avoided = &avoided);
    assert_true(r->n_drains == 1 && r->has_avoided);
    assert_string_equal(r->drains[0]->collection, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_subvolume_follows_its_file_system_unless_it_names_a_collection),
        TEST(only_a_command_sets_only_valid_names),
        TEST(a_row_remembers_a_bounded_number_of_earlier_collections),
        TEST(a_full_collection_stops_only_its_own_writers),
        TEST(only_the_trash_in_a_full_collection_goes_early),
        TEST(only_a_removed_subvolume_in_a_full_collection_goes_early),
        TEST(a_pass_cleans_the_needles_of_one_collection),
        TEST(each_drain_names_its_collection),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
