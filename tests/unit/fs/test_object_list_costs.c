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

static uint32_t directory_count = 2500;

static int set_up(void **state)
{
    (void)state;
    rig_start();
    rig.store.serve_objects = fs_serve_objects;
    rig.client = 0;
    return (int)rig_call(FS_CALL(ENABLE_BUCKETS, enable_buckets, RIG_NEW(enable_buckets)))->error;
}

static int tear_down(void **state)
{
    (void)state;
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

static uint32_t reads_of_page(const char *prefix, const char *after_key, uint32_t items)
{
    S3__List list = S3__LIST__INIT;
    S3__Call call = S3__CALL__INIT;

    list.prefix = (char *)prefix;
    list.delimiter = (char *)"/";
    list.after_key = (char *)after_key;
    list.limit = PAGE_ITEMS;
    call.op_case = S3__CALL__OP_LIST;
    call.list = &list;
    struct bytes packed = arena_pack(&rig.arena, &call.base);
    const Fs__Result *result = RIG_CALL(OBJECT_CALL, ObjectCall, object_call, .call = fs_binary(packed));

    assert_int_equal(result->error, 0);
    assert_false(result->object_result->has_more);
    assert_int_equal(result->object_result->listed, items);
    return memory_map.reads;
}

static void a_delimiter_keeps_a_list_out_of_the_tree(void **state)
{
    uint64_t tops[TOP_DIRECTORIES];

    (void)state;
    for (uint32_t i = 0; i < TOP_DIRECTORIES; i++)
        tops[i] = make_numbered(FS_ROOT_ID, i, S_IFDIR);
    uint32_t reads_when_empty = reads_of_page("", "", TOP_DIRECTORIES);

    for (uint32_t i = 0; i < directory_count; i++)
        make_numbered(tops[i % TOP_DIRECTORIES], i, S_IFDIR);
    assert_int_equal(reads_of_page("", "", TOP_DIRECTORIES), reads_when_empty);
}

static void a_page_reads_only_its_names_and_inodes(void **state)
{
    uint64_t directory = rig_make(FS_ROOT_ID, "d", S_IFDIR);
    char middle[16];

    (void)state;
    for (uint32_t i = 0; i < 2 * directory_count; i++)
        make_numbered(directory, i, S_IFREG);
    (void)snprintf(middle, sizeof middle, "d/%07u", directory_count);
    assert_in_range(reads_of_page("d/", middle, PAGE_ITEMS), PAGE_ITEMS, 2 * PAGE_ITEMS + OTHER_READS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_delimiter_keeps_a_list_out_of_the_tree, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_page_reads_only_its_names_and_inodes, set_up, tear_down),
    };
    const char *rows = getenv("DFS_TEST_ROWS");

    if (rows != NULL)
        directory_count = (uint32_t)strtoul(rows, NULL, 10);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
