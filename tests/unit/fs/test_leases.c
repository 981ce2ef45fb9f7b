/* How long the changes of one client wait for the leases of another. */
#include "tests/unit/net/unit.h"

#include "gateway/fs/base/format.h"
#include "gateway/fs/store/leases.h"

enum { SCANNER = 1, REMOVER = 2 };

#define SCANNED_DIRECTORY (UINT64_C(2) << FS_TAG_BITS)
#define EMPTIED_DIRECTORY (UINT64_C(3) << FS_TAG_BITS)

#define FIRST_SCANNED 100u
#define FIRST_REMOVED 1000000u
#define SCANNED_FILES 70000u /* more than the table has slots */

static void scan(struct fs_leases *l, uint64_t now_ms)
{
    struct fs_lease_request r = {.directory = SCANNED_DIRECTORY, .client = SCANNER, .now_ms = now_ms};

    for (uint64_t number = FIRST_SCANNED; number < FIRST_SCANNED + SCANNED_FILES; number++) {
        r.inode = number << FS_TAG_BITS;
        (void)fs_leases_grant(l, &r, 0);
    }
}

static void test_a_scan_of_other_files_delays_few_changes(void **state)
{
    struct fs_lease_request r = {.directory = EMPTIED_DIRECTORY, .client = REMOVER, .now_ms = 1};
    struct fs_leases l;
    uint32_t waits = 0;

    (void)state;
    assert_int_equal(fs_leases_init(&l), 0);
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

    assert_int_equal(fs_leases_init(&l), 0);
    assert_int_equal(fs_leases_grant(&l, &r, 0), FS_LEASE_MS);
    r.client = REMOVER;
    assert_int_not_equal(fs_leases_recall(&l, &r), 0);
    uint32_t lease_ms = fs_leases_grant(&l, &creation, 0);

    fs_leases_release(&l);
    return lease_ms;
}

static void test_only_a_conflict_with_a_creator_affects_new_files_elsewhere(void **state)
{
    (void)state;
    assert_int_equal(lease_after_conflict(false), FS_LEASE_MS);
    assert_int_equal(lease_after_conflict(true), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_scan_of_other_files_delays_few_changes),
        cmocka_unit_test(test_only_a_conflict_with_a_creator_affects_new_files_elsewhere),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
