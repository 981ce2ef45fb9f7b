/* The audit of `dfs fs check` accepts a small file system, and finds each kind of damage to its rows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "cli/fs/fs_audit.h"
#include "gateway/fs/base/acl.h"
#include "gateway/fs/store/rows.h"

#define ID(number) ((uint64_t)(number) << FS_TAG_BITS)

enum { ROOT = 1, OUTER, INNER, DATA, DELETED };
enum { CONTENT = 70, REMAINS };

static const struct fid needle = {.volume_id = 3, .key = 9, .cookie = 5};

/* /outer/inner/data, which is also /second and has two extents; a file in the trash; and rows that the sweep is deleting. */
static struct sample {
    Fs__FileSystem *system;
    Fs__Counters *counters;
    Fs__InodeRow *inodes[DELETED + 1];
    Fs__NeedleRow *needle;
    Fs__ExtentRow *head, *tail;
    Fs__DeferredContent *owner;
    uint64_t deferred_end; /* by the queue; the head is deferred */
    uint64_t parent_of_outer, second, trash_number, remains;
    bool has_xattr, is_needle_stored;

    struct arena arena;
    struct row {
        struct bytes key, value;
    } rows[32];
    size_t count;
    struct check_report report;
    bool is_needle_known;
} s;

#define NEW(type) arena_message(&s.arena, &fs__##type##__descriptor)

static Fs__InodeRow *new_inode(unsigned number, uint32_t mode, uint32_t links, unsigned directory, uint64_t entries)
{
    Fs__InodeRow *row = s.inodes[number] = NEW(inode_row);

    row->inode = NEW(inode);
    row->inode->mode = mode;
    row->inode->links = links;
    row->directory = ID(directory);
    row->entries = entries;
    return row;
}

static int setup(void **)
{
    s = (struct sample){.parent_of_outer = ROOT, .second = DATA, .trash_number = 8, .remains = REMAINS};
    s.has_xattr = s.is_needle_stored = true;
    s.system = NEW(file_system);
    s.system->entry = NEW(entry);
    s.system->entry->name = (char *)"team";
    s.system->state = FS__STATE__ACTIVE;
    s.counters = NEW(counters);
    *s.counters = *FS_MESSAGE(Counters, counters, .files = 3, .bytes = 102, .trash_files = 1, .last_number = DELETED);
    new_inode(ROOT, S_IFDIR, 3, ROOT, 2);
    new_inode(OUTER, S_IFDIR, 3, ROOT, 1);
    new_inode(INNER, S_IFDIR, 2, OUTER, 1);
    new_inode(DELETED, S_IFREG, 0, ROOT, 0)->trash_number = 8;

    Fs__InodeRow *data = new_inode(DATA, S_IFREG, 2, INNER, 0);
    data->content = CONTENT;
    data->inode->size = 200;
    data->inode->live_bytes = 102;
    data->inline_bytes = 2;
    data->needle_bytes = 150;
    data->inode->xattrs = data->xattr_value_bytes = 1;
    data->xattr_name_bytes = 2;
    s.needle = NEW(needle_row);
    *s.needle = *FS_MESSAGE(NeedleRow, needle_row, .cookie = needle.cookie, .size = 150, .live_bytes = 100);
    s.head = NEW(extent_row);
    *s.head = *FS_MESSAGE(ExtentRow, extent_row, .length = 2, .data = fs_binary(BYTES_LIT("hi")));
    s.tail = NEW(extent_row);
    s.tail->length = 100;
    s.tail->needle = NEW(needle);
    *s.tail->needle =
        *FS_MESSAGE(Needle, needle, .volume = needle.volume_id, .key = needle.key, .cookie = needle.cookie, .size = 150);
    s.head->is_deferred = true;
    s.deferred_end = 2;
    data->deferred_bytes = 2;
    s.counters->deferred_bytes = 2;
    s.owner = NEW(deferred_content);
    s.owner->inode = ID(DATA);
    return 0;
}

static int teardown(void **)
{
    json_decref(s.report.findings);
    arena_release(&s.arena);
    return 0;
}

static void put(struct bytes key, struct bytes value)
{
    s.rows[s.count++] = (struct row){bytes_of(arena_text(&s.arena, key), key.n), bytes_of(arena_text(&s.arena, value), value.n)};
}

static void put_message(struct bytes key, const void *message)
{
    if (message != NULL)
        put(key, arena_pack(&s.arena, message));
}

static void put_name(uint64_t directory, const char *name, uint64_t number, uint32_t mode)
{
    struct row_key k;
    char value[FS_NAME_VALUE_BYTES];

    put(row_of_key(&k, FS_ROW_NAME, ID(directory), bytes_str(name)), fs_name_value(value, ID(number), mode));
}

/* Within each type the keys ascend, except those of the names. */
static void put_rows(void)
{
    struct row_key k;

    put_message(row_begin(&k, FS_ROW_SYSTEM), s.system);
    put_message(row_begin(&k, FS_ROW_COUNTERS), s.counters);
    for (unsigned i = ROOT; i <= DELETED; i++)
        put_message(row_of_number(&k, FS_ROW_INODE, ID(i)), s.inodes[i]);
    if (s.has_xattr)
        put(row_of_key(&k, FS_ROW_XATTR, ID(DATA), BYTES_LIT("a")), BYTES_LIT("b"));
    put_message(fs_needle_key(&k, CONTENT, &needle), s.needle);
    put_name(s.parent_of_outer, "outer", OUTER, S_IFDIR);
    put_name(OUTER, "inner", INNER, S_IFDIR);
    put_name(INNER, "data", DATA, S_IFREG);
    put_name(ROOT, "second", s.second, S_IFREG);
    put_message(row_of_pair(&k, FS_ROW_GARBAGE, 0, 7),
                FS_MESSAGE(Garbage, garbage, .kind = FS__GARBAGE__KIND__REMAINS, .content = s.remains));
    put_message(row_of_pair(&k, FS_ROW_GARBAGE, 1000, s.trash_number),
                FS_MESSAGE(Garbage, garbage, .inode = ID(DELETED), .name = fs_binary(BYTES_LIT("old"))));
    put_message(row_of_pair(&k, FS_ROW_EXTENT, CONTENT, 2), s.head);
    put_message(row_of_pair(&k, FS_ROW_EXTENT, CONTENT, 110), s.tail);
    put_message(row_of_pair(&k, FS_ROW_EXTENT, REMAINS, 2), s.head);
    put_message(row_of_number(&k, FS_ROW_QUEUE, CONTENT), s.owner);
    put(row_of_pair(&k, FS_ROW_DEFERRED, CONTENT, s.deferred_end), BYTES_LIT("\0\0\0\0\0\0\0\2"));
}

/* Returns the number of findings and corrupt rows. */
static uint64_t audit(void)
{
    static const struct check_service service = {.container.json_one = "FileSystem", .item.json_one = "Path"};
    static const struct tool_options options = {.json = true};
    struct needle_inventory inventory = {0};
    struct fs_audit a = {.inventory = &inventory, .report = &s.report};

    s.report = (struct check_report){.options = &options, .service = &service};
    if (s.is_needle_stored)
        assert_int_equal(needle_inventory_add(&inventory, &needle), 0);
    put_rows();
    for (const struct fs_audit_range *r = fs_audit_ranges; r < fs_audit_ranges + FS_AUDIT_RANGES; r++)
        for (const struct row *row = s.rows; row < s.rows + s.count; row++)
            if (row->key.p[0] >= r->from[0] && (r->to[0] == '\0' || row->key.p[0] < r->to[0]))
                assert_int_equal(fs_audit_row(&a, row->key, row->value), 0);
    fs_audit_finish(&a);
    fs_audit_report_missing(&a, &a.unlisted);
    uint64_t count = json_array_size(s.report.findings) + a.corrupt_rows;
    s.is_needle_known = needle_inventory_is_known(&inventory, &needle);
    fs_audit_release(&a);
    needle_inventory_release(&inventory);
    return count;
}

static bool has_finding(const char *words)
{
    for (size_t i = 0; i < json_array_size(s.report.findings); i++)
        if (strstr(json_string_value(json_object_get(json_array_get(s.report.findings, i), "Text")), words) != NULL)
            return true;
    return false;
}

/* A test that makes the change, and expects a finding with those words.  No damage makes the needle an orphan. */
#define DAMAGE(name, change, words)                                                                                                \
    static void name(void **state)                                                                                                 \
    {                                                                                                                              \
        (void)state;                                                                                                               \
        change;                                                                                                                    \
        audit();                                                                                                                   \
        assert_true(has_finding(words));                                                                                           \
        assert_true(s.is_needle_known || !s.is_needle_stored);                                                                     \
    }

DAMAGE(a_lost_needle_is_named_by_its_path, s.is_needle_stored = false,
       "fs://team/outer/inner/data (inode 4) has lost the needle 3,")
DAMAGE(the_links_of_a_file_are_counted, s.inodes[DATA]->inode->links = 1, "link count 1, but the entries make it 2")
DAMAGE(the_links_of_a_directory_are_counted, s.inodes[OUTER]->inode->links = 2, "link count 2, but the entries make it 3")
DAMAGE(the_entries_of_a_directory_are_counted, s.inodes[ROOT]->entries = 1, "fs://team/ (inode 1) has a wrong count of its entries")
DAMAGE(an_acl_needs_its_row, s.inodes[DATA]->inode->has_access_acl = true, "has lost an ACL")
DAMAGE(an_acl_is_validated,
       put(row_of_key(&(struct row_key){0}, FS_ROW_XATTR, ID(ROOT), BYTES_LIT(FS_DEFAULT_ACL_XATTR)), BYTES_LIT("x")),
       "has an ACL that is invalid")
DAMAGE(an_entry_needs_an_inode, s.second = 99, "'second', whose inode does not exist")
DAMAGE(an_entry_has_the_type_of_its_inode, s.second = INNER, "whose inode has another type")
DAMAGE(an_entry_needs_a_directory, s.inodes[INNER] = NULL, "'data', but is no directory")
DAMAGE(a_directory_knows_its_parent, s.inodes[INNER]->directory = ID(ROOT), "another directory than its parent")
DAMAGE(a_cycle_is_found, s.inodes[OUTER]->directory = ID(s.parent_of_outer = INNER), "below itself")
DAMAGE(the_trash_is_queued, s.trash_number = 9, "in the trash) has no links")
DAMAGE(xattrs_are_counted, s.has_xattr = false, "wrong count of its xattrs")
DAMAGE(extents_do_not_overlap, s.tail->length = 109, "extents that contradict")
DAMAGE(extents_end_within_the_file, s.inodes[DATA]->inode->size = 109, "extents that contradict")
DAMAGE(an_extent_needs_the_row_of_its_needle, s.needle = NULL, "extents that contradict")
DAMAGE(an_extent_needs_a_file, s.remains = 0, "which no file has")
DAMAGE(a_needle_needs_a_file, s.inodes[DATA]->content = 0, "for a file that does not exist")
DAMAGE(contents_are_not_shared, s.remains = CONTENT, "shares its content")
DAMAGE(the_bytes_of_a_needle_are_counted, s.needle->live_bytes = 99, "that it uses of the needle")
DAMAGE(the_bytes_of_a_file_are_counted, s.head = NULL, "wrong count of the bytes in its extents")
DAMAGE(a_deferred_extent_is_queued, s.deferred_end = 3, "differ from their queue")
DAMAGE(a_deferred_content_is_queued, s.owner = NULL, "differ from their queue")
DAMAGE(the_queue_knows_the_owner, s.owner->inode = ID(DELETED), "differ from their queue")
DAMAGE(deferred_bytes_are_counted, s.counters->deferred_bytes++, "2 B of deferred writes, but its counters say 3 B")
DAMAGE(the_usage_is_counted, s.counters->bytes++, "its counters say files 3 (103 B)")
DAMAGE(inode_numbers_are_not_reused, s.counters->last_number--, "inode number 5 again")

static void an_intact_file_system_has_no_finding(void **)
{
    assert_int_equal(audit(), 0);
    assert_true(s.is_needle_known);
}

static void one_that_is_being_deleted_only_keeps_its_needles(void **)
{
    s.system->state = FS__STATE__SWEEPING;
    s.inodes[ROOT] = NULL;
    assert_int_equal(audit(), 0);
    assert_true(s.is_needle_known);
}

static void a_row_of_an_unknown_type_is_corrupt(void **)
{
    put(BYTES_LIT("z"), BYTES_LIT(""));
    assert_int_equal(audit(), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_lost_needle_is_named_by_its_path),
        TEST(the_links_of_a_file_are_counted),
        TEST(the_links_of_a_directory_are_counted),
        TEST(the_entries_of_a_directory_are_counted),
        TEST(an_acl_needs_its_row),
        TEST(an_acl_is_validated),
        TEST(an_entry_needs_an_inode),
        TEST(an_entry_has_the_type_of_its_inode),
        TEST(an_entry_needs_a_directory),
        TEST(a_directory_knows_its_parent),
        TEST(a_cycle_is_found),
        TEST(the_trash_is_queued),
        TEST(xattrs_are_counted),
        TEST(extents_do_not_overlap),
        TEST(extents_end_within_the_file),
        TEST(an_extent_needs_the_row_of_its_needle),
        TEST(an_extent_needs_a_file),
        TEST(a_needle_needs_a_file),
        TEST(contents_are_not_shared),
        TEST(the_bytes_of_a_needle_are_counted),
        TEST(the_bytes_of_a_file_are_counted),
        TEST(a_deferred_extent_is_queued),
        TEST(a_deferred_content_is_queued),
        TEST(the_queue_knows_the_owner),
        TEST(deferred_bytes_are_counted),
        TEST(the_usage_is_counted),
        TEST(inode_numbers_are_not_reused),
        TEST(an_intact_file_system_has_no_finding),
        TEST(one_that_is_being_deleted_only_keeps_its_needles),
        TEST(a_row_of_an_unknown_type_is_corrupt),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
