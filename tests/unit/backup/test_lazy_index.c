/* The search in an index that is read page by page. */
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/disk.h"
#include "tests/unit/engine/unit.h"
#include "volume/backup/lazy_index.h"

#define ROWS  50000u
#define WIDTH 5u

/* The offset of each entry is its number, from 1 on. */
static int write_index(struct idx_row (*entry)(uint64_t number))
{
    static uint8_t bytes[ROWS][IDX_ROW_BYTES_5];
    int fd;

    for (uint64_t number = 1; number <= ROWS; number++) {
        struct idx_row row = entry(number);

        row.offset.units8 = number;
        idx_row_encode(WIDTH, &row, bytes[number - 1]);
    }
    assert_int_equal(disk_open_unnamed("/tmp", &fd), 0);
    assert_int_equal(disk_write(fd, bytes, sizeof bytes, 0), 0);
    return fd;
}

static struct idx_row scattered(uint64_t number)
{
    return (struct idx_row){.key = 1 + number * 7919 % ROWS, .size = 1};
}

static void a_key_is_found_in_any_order(void **)
{
    int fd = write_index(scattered);

    for (uint64_t number = 1; number <= ROWS; number += 7142) {
        struct lazy_index x = {.offset_width = WIDTH, .rows = ROWS};
        struct idx_row row;

        assert_int_equal(lazy_index_find_any(&x, fd, scattered(number).key, &row), 0);
        assert_int_equal(row.offset.units8, number);
        assert_int_equal(lazy_index_find_any(&x, fd, ROWS + 1, &row), DFS_ENOTFOUND);
        assert_int_equal(x.used_slots, ROWS);
        lazy_index_release(&x);
    }
    disk_close(&fd);
}

/* The keys ascend, but the first 10,000 are deleted in the middle, and key 15,000 is written again near the end. */
static struct idx_row with_changes(uint64_t number)
{
    if (number > 20000 && number <= 30000)
        return (struct idx_row){.key = number - 20000, .size = IDX_SIZE_TOMBSTONE};
    return (struct idx_row){.key = number == 45000 ? 15000 : number, .size = 1};
}

static void a_search_reads_few_pages_even_after_a_mass_delete(void **)
{
    static const uint64_t keys[] = {10001, 20000, 30001, 40000, ROWS};
    int fd = write_index(with_changes);

    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        struct lazy_index x = {.offset_width = WIDTH, .rows = ROWS};
        struct idx_row row;

        assert_int_equal(lazy_index_find_any(&x, fd, keys[i], &row), 0);
        assert_int_equal(row.offset.units8, keys[i]);
        assert_in_range(x.used_slots, 1, ROWS / 5);
        lazy_index_release(&x);
    }
    disk_close(&fd);
}

static void the_last_entry_of_the_prefix_counts(void **)
{
    struct lazy_index whole = {.offset_width = WIDTH, .rows = ROWS}, prefix = {.offset_width = WIDTH, .rows = 44999};
    int fd = write_index(with_changes);
    struct idx_row row;

    assert_int_equal(lazy_index_find_any(&whole, fd, 15000, &row), 0);
    assert_int_equal(lazy_index_find_last(&whole, fd, 15000, &row), 0);
    assert_int_equal(row.offset.units8, 45000);
    assert_int_equal(lazy_index_find_last(&whole, fd, 7, &row), DFS_ENOTFOUND);
    assert_int_equal(lazy_index_find_last(&prefix, fd, 15000, &row), 0);
    assert_int_equal(row.offset.units8, 15000);
    lazy_index_release(&whole);
    lazy_index_release(&prefix);
    disk_close(&fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_key_is_found_in_any_order),
        cmocka_unit_test(a_search_reads_few_pages_even_after_a_mass_delete),
        cmocka_unit_test(the_last_entry_of_the_prefix_counts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
