/* Residency on systems with other page sizes.  This file takes the place of memory.c, and plays the kernel's mmap() and mincore(). */
#include "net/sys/disk.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <sys/mman.h>

#include <cmocka.h>

#include "net/sys/memory.h"

#define FILE_PAGES 2000u
#define ABSENT_PAGE 1500u

static size_t page_bytes;
static char *file_start; /* of the mapping that begins at offset 0 */

size_t memory_page_bytes(void)
{
    return page_bytes;
}

static void *map(int, off_t pos, size_t bytes)
{
    assert_int_equal((size_t)pos % page_bytes, 0);
    void *p = mmap(NULL, bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (pos == 0)
        file_start = p;
    return p;
}

/* One byte for each page, and no more. */
static int in_core(void *addr, size_t bytes, unsigned char *vec)
{
    uintptr_t offset = (uintptr_t)addr - (uintptr_t)file_start;

    if (offset / page_bytes < FILE_PAGES)
        assert_int_equal(offset % page_bytes, 0);
    for (size_t i = 0, page = offset / page_bytes; i * page_bytes < bytes; i++, page++)
        vec[i] = page < FILE_PAGES && page != ABSENT_PAGE;
    return 0;
}

static void any_page_size(void **)
{
    struct disk_ops ops = *disk_system_ops();

    ops.map = map;
    ops.mincore = in_core;
    disk_set_ops(&ops);
    for (page_bytes = 4096; page_bytes <= 65536; page_bytes *= 4) {
        uint64_t absent = ABSENT_PAGE * page_bytes;
        struct disk_residency *r;

        assert_int_equal(disk_residency_new(-1, &r), 0);
        assert_true(disk_resident(r, 0, absent));
        assert_true(disk_resident(r, 5000, absent - 5000));
        assert_false(disk_resident(r, 5000, absent - 5000 + 1));
        assert_false(disk_resident(r, absent + page_bytes - 1, 1));
        assert_true(disk_resident(r, absent + page_bytes, 100 * page_bytes));
        disk_residency_free(r);
    }
    disk_set_ops(disk_system_ops());
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(any_page_size)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
