/* Skipping the extents of a map blob never passes one that matters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gateway/nbd/vdisk/map_blob.h"
#include "gateway/nbd/vdisk/segment.h"
#include "needle/check.h"

#define FIRST_BLOCK 1000u
#define END_BLOCK   5000u
#define PLAIN_COUNT 10u

static const struct map_extent first_use = {.block = FIRST_BLOCK,
                                            .count = 1,
                                            .segment = 1,
                                            .is_first_use = true,
                                            .needle.stored.bytes = SEGMENT_BYTES_MAX,
                                            .segment_blocks = SEGMENT_BLOCKS_MAX};

/* Returns a reader after the first extent.  PLAIN_COUNT extents that can be skipped follow, and then `last`. */
static struct map_blob_reader open_blob(struct map_extent last)
{
    static char buffer[MAP_BLOB_BYTES_MAX];
    struct map_blob_builder b;
    struct map_blob_reader r;
    struct map_extent e;

    map_blob_begin(&b, buffer);
    map_blob_add(&b, &first_use);
    for (uint32_t i = 0; i < PLAIN_COUNT; i++)
        map_blob_add(&b, &(struct map_extent){.block = FIRST_BLOCK + i, .count = 1, .segment = 1, .position = i});
    map_blob_add(&b, &last);
    assert_int_equal(map_blob_open(&r, map_blob_finish(&b)), 0);
    assert_int_equal(map_blob_next(&r, &e), 0);
    return r;
}

static void skipping_stops_at_what_may_matter(void **)
{
    struct map_extent stops[] = {
        first_use,
        {.block = 2000, .count = END_BLOCK}, /* a trim */
        {.block = FIRST_BLOCK - 1, .count = 1, .segment = 1},
        {.block = END_BLOCK - SEGMENT_BLOCKS_MAX + 1, .count = SEGMENT_BLOCKS_MAX, .segment = 1},
    };

    stops[0].segment = 2;
    for (size_t i = 0; i < ARRAY_LEN(stops); i++) {
        struct map_blob_reader r = open_blob(stops[i]);
        struct map_extent e;

        assert_int_equal(map_blob_skip(&r, FIRST_BLOCK, END_BLOCK, UINT32_MAX), PLAIN_COUNT);
        assert_int_equal(map_blob_next(&r, &e), 0);
        assert_true(e.block == stops[i].block && e.count == stops[i].count && r.rest.n == 0);
    }
}

static void skipping_ends_with_its_limit_or_the_blob(void **)
{
    struct map_blob_reader r = open_blob((struct map_extent){.block = 2000, .count = 1, .segment = 1});

    assert_int_equal(map_blob_skip(&r, FIRST_BLOCK, END_BLOCK, 3), 3);
    assert_int_equal(map_blob_skip(&r, FIRST_BLOCK, END_BLOCK, UINT32_MAX), PLAIN_COUNT + 1 - 3);
    assert_int_equal(r.rest.n, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(skipping_stops_at_what_may_matter),
        cmocka_unit_test(skipping_ends_with_its_limit_or_the_blob),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
