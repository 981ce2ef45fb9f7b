/* The block map against a plain array, and its memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gateway/nbd/vdisk/block_map.h"
#include "needle/bytes.h"

#define WINDOW_BLOCKS 2048u
#define WINDOW_FIRST  ((UINT64_C(1) << 24) - WINDOW_BLOCKS / 2) /* so that it has a boundary of every level */
#define ALL_BLOCKS    (UINT64_C(1) << 32)

static uint64_t random_below(uint64_t limit)
{
    static uint64_t state = 1;

    state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (state >> 32) % limit;
}

static void assign(struct block_map *m, uint64_t block, uint64_t count, uint64_t location)
{
    assert_int_equal(block_map_assign(m, (struct block_run){block, count, location}), 0);
}

static void release(struct block_map *m)
{
    while (!block_map_release_some(m))
        continue;
    assert_int_equal(m->bytes, 0);
}

static void compare(const struct block_map *m, const uint64_t *expected)
{
    for (uint64_t at = 0; at < WINDOW_BLOCKS;) {
        uint64_t most = 1 + random_below(WINDOW_BLOCKS - at);
        struct block_run run = block_map_lookup(m, WINDOW_FIRST + at, most);

        assert_in_range(run.count, 1, most);
        for (; run.count > 0; block_run_skip(&run, 1))
            assert_int_equal(run.location, expected[at++]);
    }
}

static void change_at_random(uint32_t page_bits)
{
    static const uint64_t longest[] = {1, 1, 4, 40, 700};
    uint64_t expected[WINDOW_BLOCKS] = {LOCATION_NONE};
    struct block_map m;

    block_map_init(&m, page_bits);
    for (uint32_t round = 0; round < 3000; round++) {
        uint64_t at = random_below(WINDOW_BLOCKS);
        uint64_t count = min_u64(1 + random_below(longest[random_below(5)]), WINDOW_BLOCKS - at);
        /* The third continues its neighbours of the same kind, so that pages become single runs. */
        uint64_t locations[] = {LOCATION_NONE, LOCATION_ZEROS, 100000 + at, 2 + random_below(50000)};
        struct block_run run = {WINDOW_FIRST + at, count, locations[random_below(4)]};

        assign(&m, run.block, run.count, run.location);
        for (; run.count > 0; block_run_skip(&run, 1))
            expected[at++] = run.location;
        compare(&m, expected);
    }
    for (uint64_t at = 0; at < WINDOW_BLOCKS; at++)
        assign(&m, WINDOW_FIRST + at * 7 % WINDOW_BLOCKS, 1, LOCATION_NONE);
    assert_int_equal(m.bytes, 0);
    assert_int_equal(block_map_lookup(&m, 0, ALL_BLOCKS).count, ALL_BLOCKS);
}

static void it_agrees_with_an_array(void **)
{
    for (uint32_t page_bits = 1; page_bits <= 8; page_bits *= 2)
        change_at_random(page_bits);
}

static void scattered_blocks_take_little_memory(void **)
{
    const uint64_t blocks = 65536;
    struct block_map m;

    block_map_init(&m, 8);
    for (uint64_t i = 0; i < blocks; i++)
        assign(&m, random_below(UINT64_C(1) << 30), 1, 2 + 2 * i);
    assert_in_range(m.bytes, 1, 100 * blocks);
    release(&m);
}

static void pages_shrink_and_merge(void **)
{
    struct block_map m;

    block_map_init(&m, 8);
    for (uint64_t block = 0; block < 256; block++)
        assign(&m, block, 1, 1000 + block);
    uint64_t without_page = m.bytes;
    assert_in_range(without_page, 1, 256);
    assign(&m, 0, 1, 5);
    assert_in_range(m.bytes - without_page, 2048, 2100);
    assign(&m, 1, 255, LOCATION_NONE);
    assert_in_range(m.bytes - without_page, 1, 100);
    release(&m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_agrees_with_an_array),
        cmocka_unit_test(scattered_blocks_take_little_memory),
        cmocka_unit_test(pages_shrink_and_merge),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
