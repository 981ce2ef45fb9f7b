/* The rows that a list of a file bucket reads.  DFS_TEST_ROWS sets the number of directories, and half the number of files. */
#include "tests/support/fs_store_rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "gateway/fs/objects/objects.h"
#include "net/pb/s3.pb-c.h"

#define TOP_DIRECTORIES 10u
#define PAGE_ITEMS      1000u
#define OTHER_READS_MAX 30u /* of the file system, the path and the marker */
#define CALL_READS_MAX  4200u
#define HIDDEN_NAMES    10000u

static uint32_t directory_count = 2500;
static bool has_implicit_dirs;

static int set_up(void **)
{
    rig_start();
    rig.store.serve_objects = fs_serve_objects;
    rig.client = 0;
    has_implicit_dirs = false;
    return (int)rig_call(FS_CALL(ENABLE_BUCKETS, enable_buckets, RIG_NEW(enable_buckets)))->error;
}

static int tear_down(void **)
{
    rig_stop();
    return 0;
}

static uint64_t make_numbered(uint64_t directory, uint32_t number, uint32_t type)
{
    char name[16];

    (void)snprintf(name, sizeof name, "%07u", number);
    arena_release(&rig.arena);
    return rig_make(directory, name, type);
}

static const Fs__ObjectResult *list_once(const char *prefix, const char *after_key, ProtobufCBinaryData position)
{
    S3__List list = S3__LIST__INIT;
    S3__Call call = S3__CALL__INIT;

    list.prefix = (char *)prefix;
    list.delimiter = (char *)"/";
    list.after_key = (char *)after_key;
    list.limit = PAGE_ITEMS;
    call.op_case = S3__CALL__OP_LIST;
    call.list = &list;
    call.bucket = 1;
    struct bytes packed = arena_pack(&rig.arena, &call.base);
    const Fs__Result *result = RIG_CALL(OBJECT_CALL, ObjectCall, object_call, .call = fs_binary(packed), .position = position,
                                        .has_implicit_dirs = has_implicit_dirs);

    assert_int_equal(result->error, 0);
    return result->object_result;
}

static uint32_t reads_of_page(const char *prefix, const char *after_key, uint32_t items)
{
    const Fs__ObjectResult *result = list_once(prefix, after_key, (ProtobufCBinaryData){0});

    assert_false(result->has_more);
    assert_int_equal(result->listed, items);
    return memory_map.reads;
}

static void a_delimiter_keeps_a_list_out_of_the_tree(void **)
{
    uint64_t tops[TOP_DIRECTORIES];

    for (uint32_t i = 0; i < TOP_DIRECTORIES; i++)
        tops[i] = make_numbered(FS_ROOT_ID, i, S_IFDIR);
    uint32_t reads_when_empty = reads_of_page("", "", TOP_DIRECTORIES);

    for (uint32_t i = 0; i < directory_count; i++)
        make_numbered(tops[i % TOP_DIRECTORIES], i, S_IFDIR);
    assert_int_equal(reads_of_page("", "", TOP_DIRECTORIES), reads_when_empty);
}

static void a_common_prefix_costs_the_way_to_its_first_key(void **)
{
    uint64_t tops[TOP_DIRECTORIES];

    has_implicit_dirs = true;
    for (uint32_t i = 0; i < TOP_DIRECTORIES; i++)
        tops[i] = make_numbered(FS_ROOT_ID, i, S_IFDIR);
    for (uint32_t i = 0; i < directory_count; i++)
        make_numbered(make_numbered(tops[i % TOP_DIRECTORIES], i, S_IFDIR), 0, S_IFREG);
    assert_in_range(reads_of_page("", "", TOP_DIRECTORIES), 1, 8 * TOP_DIRECTORIES + OTHER_READS_MAX);
}

static void hidden_names_take_several_calls_and_give_no_prefix(void **)
{
    uint64_t directory = rig_make(rig_make(FS_ROOT_ID, "d", S_IFDIR), "e", S_IFDIR);
    ProtobufCBinaryData position = {0};
    uint32_t calls = 0;

    has_implicit_dirs = true;
    for (uint32_t i = 0; i < HIDDEN_NAMES; i++)
        make_numbered(directory, i, S_IFIFO);
    do {
        const Fs__ObjectResult *result = list_once("", "", position);

        assert_in_range(memory_map.reads, 1, CALL_READS_MAX);
        assert_int_equal(result->listed, 0);
        position = result->position;
    } while (++calls < 10 && position.len != 0);
    assert_int_equal(calls, 3);
}

static void an_unread_block_changes_no_common_prefix(void **)
{
    has_implicit_dirs = true;
    rig_make(rig_make(FS_ROOT_ID, "a", S_IFDIR), "hidden", S_IFIFO);
    uint64_t damaged = rig_make(FS_ROOT_ID, "b", S_IFDIR);

    rig_make(rig_make(damaged, "c", S_IFDIR), "f", S_IFREG);
    rig_make(FS_ROOT_ID, "z", S_IFREG);
    for (uint32_t read = reads_of_page("", "", 2); read > 0; read--) {
        memory_map.miss_at = read;
        reads_of_page("", "", 2);
    }
    struct row_key k;
    struct bytes key = row_of_number(&k, FS_ROW_INODE, damaged);
    struct memory_row *intact = memory_map_swap(key, memory_row_new(key, BYTES_LIT("\xff")));

    reads_of_page("", "", 2);
    free(memory_map_swap(key, intact));
}

static void a_page_reads_only_its_names_and_inodes(void **)
{
    uint64_t directory = rig_make(FS_ROOT_ID, "d", S_IFDIR);
    char middle[16];

    for (uint32_t i = 0; i < 2 * directory_count; i++)
        make_numbered(directory, i, S_IFREG);
    (void)snprintf(middle, sizeof middle, "d/%07u", directory_count);
    assert_in_range(reads_of_page("d/", middle, PAGE_ITEMS), PAGE_ITEMS, 2 * PAGE_ITEMS + OTHER_READS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_delimiter_keeps_a_list_out_of_the_tree, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_common_prefix_costs_the_way_to_its_first_key, set_up, tear_down),
        cmocka_unit_test_setup_teardown(hidden_names_take_several_calls_and_give_no_prefix, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_unread_block_changes_no_common_prefix, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_page_reads_only_its_names_and_inodes, set_up, tear_down),
    };
    const char *rows = getenv("DFS_TEST_ROWS");

    if (rows != NULL)
        directory_count = (uint32_t)strtoul(rows, NULL, 10);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
