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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_scan_of_other_files_delays_few_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
