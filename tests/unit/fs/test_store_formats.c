/* The migration of a file system from formats 1 and 2. */
#include "tests/unit/bench/unit.h"

#include "tests/support/fs_store_rig.h"

#define KEYS 3u

/* The stored row of that type, which has no further key. */
static void *read_row(enum fs_row_type type, const ProtobufCMessageDescriptor *descriptor)
{
    struct row_key k;
    struct bytes key = row_begin(&k, type);
    struct memory_row *row = memory_map_swap(key, NULL);
    void *message = arena_unpack(&rig.arena, descriptor, row->value);

    memory_map_swap(key, row);
    return message;
}

static void write_row(enum fs_row_type type, const ProtobufCMessage *message)
{
    struct row_key k;
    struct bytes key = row_begin(&k, type);

    free(memory_map_swap(key, memory_row_new(key, arena_pack(&rig.arena, message))));
}

static Fs__FileSystem *stored_system(void)
{
    return read_row(FS_ROW_SYSTEM, &fs__file_system__descriptor);
}

static Fs__Counters *stored_counters(void)
{
    return read_row(FS_ROW_COUNTERS, &fs__counters__descriptor);
}

/* Leaves the rows as an earlier release does, whose first format is stored as 0 and counts no keys. */
static void inherit_format(uint32_t format)
{
    Fs__FileSystem *system = stored_system();
    Fs__Counters *counters = stored_counters();

    system->format = format;
    counters->keys = format == 0 ? 0 : KEYS;
    write_row(FS_ROW_SYSTEM, &system->base);
    write_row(FS_ROW_COUNTERS, &counters->base);
    rig_take_over();
}

static void assert_migrated(void)
{
    assert_int_equal(stored_system()->format, FS_FORMAT_3);
    assert_int_equal(stored_counters()->keys, KEYS);
}

static int set_up(void **)
{
    rig_start();
    rig.client = 0;
    for (uint32_t i = 0; i < KEYS; i++)
        assert_int_equal(RIG_CALL(ADD_KEY, AddKey, add_key)->error, 0);
    return 0;
}

static int tear_down(void **)
{
    rig_audit();
    rig_stop();
    return 0;
}

static void the_first_step_of_the_sweep_migrates_also_a_full_store(void **)
{
    memory_map.is_full = true;
    for (uint32_t format = 0; format <= FS_FORMAT_2; format += FS_FORMAT_2) {
        inherit_format(format);
        rig_pass(FS_JOB_GRANTS);
        assert_migrated();
    }
}

static void a_change_that_comes_earlier_does_so_whichever_block_it_misses(void **)
{
    for (uint32_t read = 1; read < 4 + 2 * KEYS; read++) {
        char name[] = {(char)('a' + read), '\0'};

        inherit_format(0);
        memory_map.miss_at = read;
        assert_int_equal(RIG_CALL(CREATE_SUBVOLUME, CreateSubvolume, create_subvolume, .name = name)->error, 0);
        assert_migrated();
    }
}

static void a_read_and_a_rejection_store_nothing(void **)
{
    inherit_format(0);
    assert_int_equal(RIG_CALL(GET_FILE_SYSTEM, GetFileSystem, get_file_system)->file_system->format, FS_FORMAT_3);
    assert_int_equal(rig_unlink(FS_ROOT_ID, "absent", false)->error, ENOENT);
    assert_int_equal(stored_system()->format, 0);
    rig_make(FS_ROOT_ID, "file", S_IFREG);
    assert_migrated();
}

static void a_removed_file_system_returns_in_the_new_format(void **)
{
    assert_int_equal(
        RIG_CALL(REMOVE_FILE_SYSTEM, RemoveFileSystem, remove_file_system, .entry = rig_entry(0), .is_forced = true)->error, 0);
    inherit_format(0);
    assert_int_equal(RIG_CALL(CREATE_FILE_SYSTEM, CreateFileSystem, create_file_system, .entry = rig_entry(1))->error, 0);
    assert_migrated();
}

static void a_caller_cannot_choose_a_format(void **)
{
    assert_int_equal(stored_system()->format, FS_FORMAT_3); /* the rig has asked for the first */
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_first_step_of_the_sweep_migrates_also_a_full_store),
        TEST(a_change_that_comes_earlier_does_so_whichever_block_it_misses),
        TEST(a_read_and_a_rejection_store_nothing),
        TEST(a_removed_file_system_returns_in_the_new_format),
        TEST(a_caller_cannot_choose_a_format),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
