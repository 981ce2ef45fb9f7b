/* How long the changes of one client wait for the leases of another. */
#include "tests/unit/net/unit.h"

#include "gateway/fs/base/format.h"
#include "gateway/fs/store/leases.h"

enum { SCANNER = 1, REMOVER = 2, READER = 3 };

#define SCANNED_DIRECTORY (UINT64_C(2) << FS_TAG_BITS)
#define EMPTIED_DIRECTORY (UINT64_C(3) << FS_TAG_BITS)

#define FIRST_SCANNED 100u
#define FIRST_REMOVED 1000000u
#define SCANNED_FILES 70000u /* more than the table has slots */

static struct fs_lease_counts counts;

static void scan(struct fs_leases *l, uint64_t now_ms)
{
    struct fs_lease_request r = {.directory = SCANNED_DIRECTORY, .client = SCANNER, .now_ms = now_ms};

    for (uint64_t number = FIRST_SCANNED; number < FIRST_SCANNED + SCANNED_FILES; number++) {
        r.inode = number << FS_TAG_BITS;
        (void)fs_leases_grant(l, &r, 0);
    }
}

static void test_a_scan_of_other_files_delays_few_changes(void **)
{
    struct fs_lease_request r = {.directory = EMPTIED_DIRECTORY, .client = REMOVER, .now_ms = 1};
    struct fs_leases l;
    uint32_t waits = 0;

    assert_int_equal(fs_leases_init(&l, &counts), 0);
    for (uint64_t number = FIRST_REMOVED; number < FIRST_REMOVED + 100; number++) {
        r.inode = number << FS_TAG_BITS;
        scan(&l, r.now_ms);
        uint32_t wait_ms = fs_leases_recall(&l, &r);

        if (wait_ms > 0)
            waits++;
        r.now_ms += wait_ms + 100;
    }
    fs_leases_release(&l);
    assert_in_range(waits, 0, 10);
}

/* The lease of a new file, after the removal of one in another directory that the scanner has just created or looked up. */
static uint32_t lease_after_conflict(bool was_created)
{
    struct fs_lease_request r = {.inode = (uint64_t)FIRST_REMOVED << FS_TAG_BITS,
                                 .directory = EMPTIED_DIRECTORY,
                                 .client = SCANNER,
                                 .now_ms = 1,
                                 .is_new = was_created};
    const struct fs_lease_request creation = {.inode = (uint64_t)FIRST_SCANNED << FS_TAG_BITS,
                                              .directory = SCANNED_DIRECTORY,
                                              .client = SCANNER,
                                              .now_ms = 2,
                                              .is_new = true};
    struct fs_leases l;

    assert_int_equal(fs_leases_init(&l, &counts), 0);
    assert_int_equal(fs_leases_grant(&l, &r, 0), FS_LEASE_MS);
    r.client = REMOVER;
    assert_int_not_equal(fs_leases_recall(&l, &r), 0);
    uint32_t lease_ms = fs_leases_grant(&l, &creation, 0);

    fs_leases_release(&l);
    return lease_ms;
}

static void test_only_a_conflict_with_a_creator_affects_new_files_elsewhere(void **)
{
    assert_int_equal(lease_after_conflict(false), FS_LEASE_MS);
    assert_int_equal(lease_after_conflict(true), 0);
}

static struct fs_lease_request *request_of(uint64_t client, uint64_t now_ms)
{
    static struct fs_lease_request r = {.inode = SCANNED_DIRECTORY, .directory = EMPTIED_DIRECTORY};

    r.client = client;
    r.now_ms = now_ms;
    return &r;
}

/* The number of the client's last notice, or 0. */
static uint64_t notice_of(const struct fs_leases *l, uint64_t client)
{
    for (uint32_t i = l->notice_count; i > 0; i--)
        if (l->notices[i - 1].client == client)
            return l->notices[i - 1].number;
    return 0;
}

static void test_a_change_waits_for_the_last_return(void **)
{
    struct fs_leases l;

    assert_int_equal(fs_leases_init(&l, &counts), 0);
    for (uint64_t client = SCANNER; client <= READER; client++)
        assert_int_equal(fs_leases_grant(&l, request_of(client, 1), 0), FS_LEASE_MS);
    assert_int_equal(fs_leases_recall(&l, request_of(REMOVER, 1)), FS_LEASE_MS + FS_LEASE_MARGIN_MS);
    fs_leases_return(&l, SCANNER, notice_of(&l, SCANNER), 1);
    assert_int_equal(fs_leases_grant(&l, request_of(SCANNER, 1), FS_LEASE_MS), 0);
    assert_int_equal(fs_leases_recall(&l, request_of(REMOVER, 1)), FS_LEASE_MS + FS_LEASE_MARGIN_MS);
    assert_int_equal(notice_of(&l, REMOVER), 0);
    fs_leases_return(&l, READER, notice_of(&l, READER), 1);
    assert_int_not_equal(notice_of(&l, REMOVER), 0);
    assert_int_equal(fs_leases_recall(&l, request_of(REMOVER, 1)), 0);
    fs_leases_release(&l);
}

static void test_a_late_return_ends_no_later_lease(void **)
{
    const uint64_t later_ms = 5000;
    struct fs_leases l;

    assert_int_equal(fs_leases_init(&l, &counts), 0);
    assert_int_equal(fs_leases_grant(&l, request_of(READER, 1), 0), FS_LEASE_MS);
    assert_int_not_equal(fs_leases_recall(&l, request_of(REMOVER, 1)), 0);
    uint64_t number = notice_of(&l, READER);

    assert_int_equal(fs_leases_grant(&l, request_of(READER, later_ms), FS_LEASE_MS), FS_LEASE_MS);
    fs_leases_return(&l, READER, number, later_ms);
    assert_int_not_equal(fs_leases_recall(&l, request_of(REMOVER, later_ms)), 0);
    fs_leases_release(&l);
}

static void test_a_full_table_grants_nothing_until_a_lease_ends(void **)
{
    struct fs_lease_request r = {.client = SCANNER, .now_ms = 1};
    struct fs_leases l;

    assert_int_equal(fs_leases_init(&l, &counts), 0);
    for (uint64_t number = 0; number <= FS_LEASES_MAX; number++) {
        r.inode = number << FS_TAG_BITS;
        assert_int_equal(fs_leases_grant(&l, &r, 0), number < FS_LEASES_MAX ? FS_LEASE_MS : 0);
    }
    r.now_ms += FS_LEASE_MS + FS_LEASE_MARGIN_MS;
    assert_int_equal(fs_leases_grant(&l, &r, 0), FS_LEASE_MS);
    fs_leases_release(&l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_scan_of_other_files_delays_few_changes),
        cmocka_unit_test(test_only_a_conflict_with_a_creator_affects_new_files_elsewhere),
        cmocka_unit_test(test_a_change_waits_for_the_last_return),
        cmocka_unit_test(test_a_late_return_ends_no_later_lease),
        cmocka_unit_test(test_a_full_table_grants_nothing_until_a_lease_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
