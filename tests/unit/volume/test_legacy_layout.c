/* Tests the layouts of SeaweedFS's shards, above all the rows of 1 GiB blocks, which no test with real files reaches. */
#include "volume/legacy_shards/layout.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>

#include <cmocka.h>

#include "needle/err.h"

#define MIB (1ull << 20)
#define GIB (1ull << 30)

static struct legacy_layout layout_of(struct volume_vif vif, uint64_t shard_bytes)
{
    struct legacy_layout l;

    assert_int_equal(legacy_layout_make(&vif, shard_bytes, &l), 0);
    return l;
}

static void check(struct legacy_layout l, uint64_t dat_pos, struct legacy_extent want)
{
    struct legacy_extent got = legacy_layout_find(&l, dat_pos);

    assert_int_equal(got.shard, want.shard);
    assert_int_equal(got.pos, want.pos);
    assert_int_equal(got.bytes, want.bytes);
}

/* A .dat of 25 GiB has two large rows, and then 512 small ones. */
static void large_rows_come_first(void **)
{
    const struct legacy_layout layouts[] = {layout_of((struct volume_vif){.dat_file_bytes = 25 * GIB}, 0),
                                            layout_of((struct volume_vif){0}, 2 * GIB + 512 * MIB)};

    for (int i = 0; i < 2; i++) {
        check(layouts[i], 0, (struct legacy_extent){0, 0, GIB});
        check(layouts[i], 13 * GIB + 8, (struct legacy_extent){3, GIB + 8, GIB - 8});
        check(layouts[i], 20 * GIB - 1, (struct legacy_extent){9, 2 * GIB - 1, 1});
        check(layouts[i], 20 * GIB, (struct legacy_extent){0, 2 * GIB, MIB});
        check(layouts[i], 20 * GIB + 27 * MIB + 8, (struct legacy_extent){7, 2 * GIB + 2 * MIB + 8, MIB - 8});
    }
}

/* Small rows may fill a shard up to a whole GiB, so only the length of the .dat tells the two cases apart. */
static void a_shard_of_whole_large_blocks_may_have_small_ones(void **)
{
    assert_int_equal(layout_of((struct volume_vif){.dat_file_bytes = 10 * GIB - 8}, GIB).large_rows, 0);
    assert_int_equal(layout_of((struct volume_vif){.dat_file_bytes = 10 * GIB}, GIB).large_rows, 1);
    assert_int_equal(layout_of((struct volume_vif){0}, GIB).large_rows, 0);
}

static void a_block_size_makes_it_contiguous(void **)
{
    struct legacy_layout l = layout_of((struct volume_vif){.dat_file_bytes = 25 * GIB, .shards = {5, 2, 0, 5 * GIB}}, 0);

    check(l, 5 * GIB - 1, (struct legacy_extent){0, 5 * GIB - 1, 1});
    check(l, 21 * GIB, (struct legacy_extent){4, GIB, 4 * GIB});
}

static void impossible_numbers_are_refused(void **)
{
    const struct volume_vif bad[] = {{.shards = {0, 4, 0, MIB}},     {.shards = {10, 0, 0, MIB}},
                                     {.shards = {266, 4, 0, MIB}},   {.shards = {10, 4, 0, UINT64_MAX}},
                                     {.dat_file_bytes = UINT64_MAX}, {0}};
    struct legacy_layout l;

    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(legacy_layout_make(&bad[i], 0, &l), DFS_ECORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_rows_come_first),
        cmocka_unit_test(a_shard_of_whole_large_blocks_may_have_small_ones),
        cmocka_unit_test(a_block_size_makes_it_contiguous),
        cmocka_unit_test(impossible_numbers_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
