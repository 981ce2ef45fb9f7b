/* A paged array keeps few pages in memory, sorts with a number of file calls in proportion to its size, and survives a full disk.
 */
#include "gateway/tools/journal/paged_array.h"

#include <errno.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/file_system.h"
#include "tests/support/fault.h"
#include "tests/unit/net/unit.h"

#define CACHE_PAGES  8u
#define PAGE_ENTRIES 128u

struct entry {
    uint64_t key, unused[2], value;
};

/* Has the even numbers below 2 * count as keys, in a scattered order.  The count is a power of 2. */
static struct paged_array scattered(uint64_t count)
{
    struct paged_array a = {.cache_pages = CACHE_PAGES};

    for (uint64_t i = 0; i < count; i++) {
        uint64_t half = i * 7919 % count;
        struct entry e = {.key = 2 * half, .value = ~half};

        assert_int_equal(paged_array_append(&a, &e, sizeof e), 0);
    }
    return a;
}

static void expect_sorted(struct paged_array *a)
{
    for (uint64_t i = 0; i < a->count; i++) {
        const struct entry *e = paged_array_get(a, i);

        assert_true(e->key == 2 * i && e->value == ~i);
    }
}

static uint64_t file_calls(void)
{
    return fault_count(FAULT_READ) + fault_count(FAULT_WRITE);
}

static int set_up(void **)
{
    fault_install(NULL);
    return 0;
}

static int tear_down(void **)
{
    fault_remove();
    return 0;
}

static void work_follows_the_size_and_memory_does_not(void **)
{
    for (uint64_t pages = CACHE_PAGES; pages <= 512; pages *= 8) {
        uint64_t before = file_calls();
        struct paged_array a = scattered(pages * PAGE_ENTRIES);

        assert_int_equal(paged_array_sort(&a), 0);
        expect_sorted(&a);
        assert_int_equal(a.slot_count, CACHE_PAGES);
        assert_in_range(file_calls() - before, 0, pages == CACHE_PAGES ? 0 : 6 * pages);
        paged_array_release(&a);
    }
}

static void a_search_reads_few_pages_and_changes_last(void **)
{
    struct paged_array a = scattered(32 * PAGE_ENTRIES);

    assert_int_equal(paged_array_sort(&a), 0);
    for (uint64_t i = 0; i < a.count; i++) {
        uint64_t index = i * 1237 % a.count, reads = fault_count(FAULT_READ);

        assert_int_equal(paged_array_find(&a, 2 * index), index);
        assert_in_range(fault_count(FAULT_READ) - reads, 0, 2);
        assert_int_equal(paged_array_find(&a, 2 * index + 1), a.count);
        assert_int_equal(paged_array_lower_bound(&a, (struct paged_key){{2 * index + 1}}), index + 1);
        ((struct entry *)paged_array_edit(&a, index))->value = index;
    }
    for (uint64_t i = 0; i < a.count; i++)
        assert_int_equal(((const struct entry *)paged_array_get(&a, i))->value, i);
    paged_array_release(&a);
    assert_int_equal(paged_array_find(&a, 0), 0);
}

static void pages_stay_in_memory_if_the_file_cannot_be_written(void **)
{
    const struct fault_rule rules[] = {
        {.calls = FAULT(FAULT_OPEN), .every = 1, .err = EROFS},
        {.calls = FAULT(FAULT_WRITE), .first = 10, .every = 1, .err = ENOSPC, .tear = true, .tear_bytes = 100},
        {.calls = FAULT(FAULT_WRITE), .first = 70, .every = 1, .err = ENOSPC, .tear = true, .tear_bytes = 100},
        {.calls = FAULT(FAULT_WRITE), .first = 140, .every = 1, .err = ENOSPC},
    };

    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        int rule = fault_add(&rules[i]);
        struct paged_array a = scattered(64 * PAGE_ENTRIES);

        assert_int_equal(paged_array_sort(&a), 0);
        expect_sorted(&a);
        assert_true(fault_hits(rule) > 0);
        paged_array_release(&a);
        fault_clear();
    }
}

static void the_file_avoids_a_directory_in_memory(void **)
{
    assert_int_equal(setenv("TMPDIR", "/dev/shm", 1), 0);
    struct paged_array a = scattered(64 * PAGE_ENTRIES);

    assert_int_equal(unsetenv("TMPDIR"), 0);
    assert_true(a.has_file);
    assert_false(file_system_is_memory(a.fd));
    paged_array_release(&a);
}

static void a_read_error_is_kept(void **)
{
    for (uint64_t first = 1; first < 64; first += 9) {
        struct paged_array a = scattered(32 * PAGE_ENTRIES);

        (void)fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .first = first, .err = EIO});
        assert_int_equal(paged_array_sort(&a), DFS_EIO);
        assert_int_equal(((const struct entry *)paged_array_get(&a, 5))->value, 0);
        assert_int_equal(a.rc, DFS_EIO);
        paged_array_release(&a);
        fault_clear();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(work_follows_the_size_and_memory_does_not, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_search_reads_few_pages_and_changes_last, set_up, tear_down),
        cmocka_unit_test_setup_teardown(pages_stay_in_memory_if_the_file_cannot_be_written, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_file_avoids_a_directory_in_memory, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_read_error_is_kept, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
