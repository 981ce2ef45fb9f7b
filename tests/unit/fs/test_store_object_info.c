/* Who may set the object info and the parts of an inode, and what the holder accepts. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/base/info_xattr.h"
#include "gateway/fs/store/upload_rows.h"
#include "gateway/s3/base/part_list.h"
#include "tests/support/fs_store_rig.h"

#define PARTS (FS_INFO_PARTS_MAX + 2)

static uint64_t mount, file;

static int set_up(void **)
{
    rig_start();
    mount = rig.client;
    file = rig_make(FS_ROOT_ID, "file", S_IFREG);
    assert_int_equal(rig_write(file, 0, 10000, 1, 0)->error, 0);
    rig.client = 0;
    return 0;
}

static int tear_down(void **)
{
    rig_stop();
    return 0;
}

static void enable_buckets(void)
{
    assert_int_equal(rig_call(FS_CALL(ENABLE_BUCKETS, enable_buckets, FS_MESSAGE(EnableBuckets, enable_buckets)))->error, 0);
}

static uint32_t set_value(uint64_t inode, struct bytes value)
{
    return RIG_CALL(SET_XATTR, SetXattr, set_xattr, .inode = inode, .name = fs_binary(FS_INFO_XATTR), .value = fs_binary(value))
        ->error;
}

static uint32_t set_info(uint64_t inode, const char *info, bool is_implicit)
{
    ObjectInfo__State state = OBJECT_INFO__STATE__INIT;

    state.info = rig_text(info);
    state.is_implicit = is_implicit;
    return set_value(inode, arena_pack(&rig.arena, &state.base));
}

static Fs__Result *get_value(uint64_t inode)
{
    return RIG_CALL(GET_XATTR, GetXattr, get_xattr, .inode = inode, .name = fs_binary(FS_INFO_XATTR));
}

static ObjectInfo__State *get_state(uint64_t inode)
{
    const Fs__Result *result = get_value(inode);

    assert_int_equal(result->error, 0);
    return arena_unpack(&rig.arena, &object_info__state__descriptor, fs_bytes(result->value));
}

/* Lists `count` parts of that size, and has summaries for the last `added`. */
static uint32_t add_parts(uint32_t count, uint32_t added, uint64_t part_bytes)
{
    ObjectInfo__State state = OBJECT_INFO__STATE__INIT;
    char *list = rig_alloc(count, PART_LIST_ENTRY_BYTES);

    for (uint32_t i = 0; i < count; i++)
        part_list_set(list, i, i + 1, (i + 1) * part_bytes);
    state.part_list = fs_binary(bytes_of(list, (size_t)count * PART_LIST_ENTRY_BYTES));
    state.part_summaries = rig_alloc(added, sizeof *state.part_summaries);
    state.n_part_summaries = added;
    return set_value(file, arena_pack(&rig.arena, &state.base));
}

static void only_a_command_sets_the_info(void **)
{
    assert_int_equal(set_info(file, "saved", false), EOPNOTSUPP);
    enable_buckets();
    assert_int_equal(set_info(file, "saved", false), 0);
    rig.client = mount;
    assert_int_equal(set_info(file, "forged", false), EPERM);
    rig_use_new_key(false);
    assert_int_equal(set_info(file, "forged", false), EPERM);
    assert_int_equal(add_parts(1, 1, 10000), EPERM);
    assert_int_equal(get_value(file)->error, EPERM);
    rig.client = 0;
    assert_int_equal(set_info(file, "forged", false), EPERM);
    rig.key = 0;
    assert_true(bytes_eq(fs_bytes(get_state(file)->info), BYTES_LIT("saved")));
    assert_int_equal(get_value(file)->inodes[0]->xattrs, 0);
}

static void a_restore_leaves_a_directory_implicit(void **)
{
    enable_buckets();
    uint64_t directory = rig_make(FS_ROOT_ID, "directory", S_IFDIR);

    assert_int_equal(set_info(file, "", true), EINVAL);
    assert_int_equal(set_info(directory, "saved", true), EINVAL);
    assert_int_equal(set_value(directory, BYTES_LIT("\xff")), EINVAL);
    assert_int_equal(set_info(directory, "", true), 0);
    Fs__Call *create =
        FS_CALL(CREATE, create, FS_MESSAGE(Create, create, .directory = directory, .name = rig_text("restored"), .mode = S_IFREG));

    create->ignores_quotas = true;
    assert_int_equal(rig_call(create)->error, 0);
    assert_true(get_state(directory)->is_implicit);
    rig.client = mount;
    rig_make(directory, "written", S_IFREG);
    rig.client = 0;
    assert_false(get_state(directory)->is_implicit);
}

static void parts_are_added_in_steps(void **)
{
    enable_buckets();
    assert_int_equal(add_parts(PARTS, PARTS, 10), EINVAL);
    assert_int_equal(add_parts(2, 2, 5001), EINVAL);
    assert_int_equal(add_parts(PARTS, 2, 10), EINVAL);
    assert_int_equal(add_parts(FS_INFO_PARTS_MAX, FS_INFO_PARTS_MAX, 10), 0);
    assert_int_equal(add_parts(PARTS, 2, 11), EINVAL);
    assert_int_equal(add_parts(PARTS, 2, 10), 0);
    assert_int_equal(rig_count(rig_rows(FS_ROW_PART)), PARTS + 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_a_command_sets_the_info),
        TEST(a_restore_leaves_a_directory_implicit),
        TEST(parts_are_added_in_steps),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
