/* The audit of `dfs fs check` judges a file system that is much larger than its caches. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "cli/fs/fs_audit.h"
#include "gateway/fs/store/rows.h"
#include "tests/unit/net/unit.h"

#define FILES       3000u
#define CACHE_PAGES 2u
#define LOST        1234u
#define ID(number)  ((uint64_t)(number) << FS_TAG_BITS)
#define NAME_FORMAT "a name that takes two pieces and more %08" PRIu64

static struct fs_audit audit;

/* The files are numbered from 0.  Neither their names nor their contents are in that order. */
static uint64_t scatter(uint64_t i)
{
    return i * 7919 % FILES;
}

static struct fid needle_of(uint64_t content)
{
    return (struct fid){.volume_id = 1 + (uint32_t)(content % 3), .key = content, .cookie = 5};
}

static void take(struct bytes key, const void *message)
{
    uint8_t value[256];

    assert_int_equal(fs_audit_row(&audit, key, bytes_of(value, protobuf_c_message_pack(message, value))), 0);
}

static void take_inodes(void)
{
    struct row_key k;

    take(row_of_number(&k, FS_ROW_INODE, FS_ROOT_ID),
         FS_MESSAGE(InodeRow, inode_row, .inode = FS_MESSAGE(Inode, inode, .mode = S_IFDIR, .links = 2), .directory = FS_ROOT_ID,
                    .entries = FILES));
    for (uint64_t i = 0; i < FILES; i++)
        take(row_of_number(&k, FS_ROW_INODE, ID(i + 2)),
             FS_MESSAGE(InodeRow, inode_row, .directory = FS_ROOT_ID, .content = 1 + scatter(i), .needle_bytes = 150,
                        .inode = FS_MESSAGE(Inode, inode, .mode = S_IFREG, .links = 1, .size = 100, .live_bytes = 100)));
}

static void take_names(void)
{
    char name[64], value[FS_NAME_VALUE_BYTES];
    struct row_key k;

    for (uint64_t i = 0; i < FILES; i++) {
        snprintf(name, sizeof name, NAME_FORMAT, scatter(i));
        assert_int_equal(fs_audit_row(&audit, row_of_key(&k, FS_ROW_NAME, FS_ROOT_ID, bytes_str(name)),
                                      fs_name_value(value, ID(scatter(i) + 2), S_IFREG)),
                         0);
    }
}

static void take_contents(void)
{
    struct row_key k;

    for (uint64_t content = 1; content <= FILES; content++) {
        struct fid fid = needle_of(content);

        take(fs_needle_key(&k, content, &fid), FS_MESSAGE(NeedleRow, needle_row, .cookie = 5, .size = 150, .live_bytes = 100));
    }
    for (uint64_t content = 1; content <= FILES; content++) {
        struct fid fid = needle_of(content);

        take(row_of_pair(&k, FS_ROW_EXTENT, content, 100),
             FS_MESSAGE(ExtentRow, extent_row, .length = 100,
                        .needle = FS_MESSAGE(Needle, needle, .volume = fid.volume_id, .key = fid.key, .cookie = 5, .size = 150)));
    }
}

static void it_finds_only_the_needle_with_another_cookie(void **)
{
    static const struct check_service service = {.container.json_one = "FileSystem", .item.json_one = "Path"};
    static const struct tool_options options = {.json = true};
    struct check_report report = {.options = &options, .service = &service};
    struct needle_inventory inventory = {.needles.cache_pages = CACHE_PAGES};
    struct fid_list unknown = {0};
    struct row_key k;
    char path[64];

    for (uint64_t content = 1; content <= FILES; content++) {
        struct fid fid = needle_of(content);

        fid.cookie += content == 1 + scatter(LOST);
        assert_int_equal(needle_inventory_add(&inventory, &fid), 0);
    }
    assert_int_equal(needle_inventory_sort(&inventory, &report.needles), 0);
    audit = (struct fs_audit){.inventory = &inventory, .report = &report};
    audit.inodes.cache_pages = audit.contents.cache_pages = audit.needles.cache_pages = audit.names.cache_pages = CACHE_PAGES;
    take(
        row_begin(&k, FS_ROW_SYSTEM),
        FS_MESSAGE(FileSystem, file_system, .entry = FS_MESSAGE(Entry, entry, .name = (char *)"team"), .state = FS__STATE__ACTIVE));
    take_inodes();
    take(row_begin(&k, FS_ROW_COUNTERS),
         FS_MESSAGE(Counters, counters, .files = FILES, .bytes = 100ull * FILES, .last_number = FILES + 1));
    take_names();
    take_contents();
    fs_audit_finish(&audit);
    fs_audit_report_missing(&audit, &audit.unlisted);
    assert_int_equal(needle_inventory_list_unknown(&inventory, &unknown), 0);
    assert_true(report.needles == FILES && unknown.count == 0 && audit.corrupt_rows == 0);
    assert_int_equal(json_array_size(report.findings), 1);
    snprintf(path, sizeof path, "/" NAME_FORMAT, (uint64_t)LOST);
    assert_string_equal(json_string_value(json_object_get(json_array_get(report.findings, 0), "Path")), path);
    assert_true(audit.inodes.has_file && audit.contents.has_file && audit.needles.has_file && audit.names.has_file);
    json_decref(report.findings);
    fs_audit_release(&audit);
    needle_inventory_release(&inventory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(it_finds_only_the_needle_with_another_cookie)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
