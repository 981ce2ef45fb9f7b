/* The read cache and its index: what is kept and evicted, and that a full, failing or hanging disk only costs hits. */
#include "gateway/journal/read_cache.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/journal/cache_index.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "tests/support/fault.h"
#include "tests/support/tmpdir.h"

#define ENTRY 4100u
#define RUN_MAX 256u
#define BATCH_ENTRIES 127u
#define MIB (UINT64_C(1) << 20)

static struct loop *loop;
static struct read_cache *cache;
static char *dir;
static char expected[RUN_MAX * ENTRY], got[RUN_MAX * ENTRY];
static int result;

static int setup(void **)
{
    dir = tmpdir_new("read-cache");
    fault_install(NULL);
    return loop_new("test", &loop);
}

static int teardown(void **)
{
    fault_release();
    read_cache_free(cache);
    cache = NULL;
    loop_run_posted(loop);
    loop_free(loop);
    fault_remove();
    tmpdir_free(dir);
    return 0;
}

static void open_cache(uint64_t capacity_bytes)
{
    char error[READ_CACHE_ERROR_MAX];

    assert_int_equal(read_cache_new(dir, capacity_bytes, ENTRY, &cache, error), 0);
}

/* Also puts the run's contents into `expected`. */
static struct cache_run run_of(uint64_t key, uint32_t first, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        uint64_t stamp = key << 16 | (first + i);

        memset(expected + i * ENTRY, (int)(rand_mix64(stamp) & 0xff), ENTRY);
        memcpy(expected + i * ENTRY, &stamp, sizeof stamp);
    }
    return (struct cache_run){{.volume_id = 3, .cookie = 7, .key = key}, 40 + first * ENTRY, count};
}

/* Returns false if the cache was too busy. */
static bool offer(uint64_t key, uint32_t first, uint32_t count)
{
    struct cache_run run = run_of(key, first, count);
    uint64_t dropped = read_cache_stats(cache).dropped_fills;

    read_cache_fill(cache, &run, expected);
    return read_cache_stats(cache).dropped_fills == dropped;
}

/* Offers a run until the cache has taken it. */
static void fill(uint64_t key, uint32_t first, uint32_t count)
{
    while (!offer(key, first, count) || !offer(key, first, count))
        clock_sleep_ms(1);
}

static void on_read(struct cache_read *, int rc)
{
    result = rc;
    loop_stop(loop);
}

static int read_once(struct cache_run run)
{
    struct cache_read r = {.loop = loop, .run = run, .buffer = got, .done = on_read};
    int rc;

    result = DFS_EAGAIN;
    rc = read_cache_read(cache, &r);
    assert_int_equal(result, DFS_EAGAIN);
    if (rc != 0)
        return rc;
    while (result == DFS_EAGAIN)
        loop_run(loop);
    if (result == 0)
        assert_true(memcmp(got, expected, (size_t)run.count * ENTRY) == 0);
    return result;
}

/* Whether the run is read, with the right contents.  A slow machine may cause a timeout, which is waited out. */
static bool hits(uint64_t key, uint32_t first, uint32_t count)
{
    int rc;

    while ((rc = read_once(run_of(key, first, count))) == DFS_ETIMEOUT || rc == DFS_EBUSY) {
        clock_sleep_ms(1);
        loop_run_posted(loop);
    }
    return rc == 0;
}

/* Fills the needles from `first` on with a batch each.  After 16 of them, all earlier batches are only in the file. */
static void fill_batches(uint64_t first, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        for (uint32_t entry = 0; entry < BATCH_ENTRIES; entry++)
            fill(first + i, entry, 1);
}

static void runs_are_read_from_memory_and_from_the_file(void **)
{
    open_cache(16 * MIB);
    assert_false(hits(1, 0, 1));
    fill(1, 0, RUN_MAX);
    for (int in_file = 0; in_file < 2; in_file++) {
        assert_true(hits(1, 0, 1));
        assert_true(hits(1, BATCH_ENTRIES - 2, 4));
        assert_true(hits(1, 0, RUN_MAX));
        assert_false(hits(1, RUN_MAX - 1, 2));
        assert_int_equal(fault_count(FAULT_READ) != 0, in_file);
        if (!in_file)
            fill_batches(100, 17);
    }
    assert_int_equal(read_cache_stats(cache).hits, 2 * (1 + 4 + RUN_MAX));
    assert_int_equal(read_cache_stats(cache).capacity_bytes, 16 * MIB);
}

static void the_whole_key_must_match(void **)
{
    struct cache_run run;

    open_cache(MIB);
    fill(1, 0, 2);
    run = run_of(1, 0, 1);
    run.fid.cookie++; /* the index does not hash it */
    assert_int_equal(read_once(run), DFS_ESTALE);
    assert_true(hits(1, 1, 1));
    run = run_of(1, 1, 1);
    read_cache_drop(cache, &run);
    assert_false(hits(1, 1, 1));
}

static void a_scattered_run_is_filled_again(void **)
{
    open_cache(MIB);
    for (uint32_t i = 32; i-- > 0;)
        fill(1, i, 1);
    assert_true(hits(1, 4, 8));
    assert_false(hits(1, 0, 32));
    fill(1, 0, 32);
    assert_true(hits(1, 0, 32));
}

static void entries_that_are_read_outlive_the_others(void **)
{
    open_cache(8 * MIB);
    fill_batches(1, 16);
    fill_batches(17, 1);
    fill(1000, 0, 1); /* from now on, a hit always finds a batch with room */
    for (uint64_t key = 18; key < 60; key++) {
        assert_true(hits(8, 5, 1));
        fill_batches(key, 1);
    }
    assert_false(hits(8, 6, 1));
    assert_true(hits(59, 6, 1));
    assert_true(read_cache_stats(cache).used_bytes <= 8 * MIB);
}

static void a_scan_does_not_empty_a_full_cache(void **)
{
    uint32_t kept = 0;

    open_cache(4 * MIB);
    fill_batches(1, 8);
    for (uint64_t key = 100; key < 5000; key++)
        offer(key, 0, 1);
    for (uint64_t key = 1; key <= 8; key++)
        kept += hits(key, 0, 1);
    assert_true(kept >= 7);
}

static void fills_are_dropped_while_the_disk_hangs(void **)
{
    open_cache(16 * MIB);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .every = 1, .delay_ms = FAULT_UNTIL_RELEASED});
    fill_batches(1, 16);
    assert_false(offer(17, 0, 3));
    assert_int_equal(read_cache_stats(cache).dropped_fills, 3);
    assert_true(hits(1, 0, 3));
    fault_release();
    fill(17, 0, 3);
    assert_true(hits(17, 0, 3));
}

static void a_failed_write_costs_only_its_batch(void **)
{
    open_cache(10 * MIB);
    fill_batches(1, 20);
    while (fault_count(FAULT_WRITE) < 20)
        clock_sleep_ms(1);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .first = 2, .err = ENOSPC});
    fill_batches(21, 19);
    assert_false(hits(22, 0, 1)); /* the file still has the entries of needle 2 there */
    assert_true(hits(23, 0, 1));
}

static void a_failed_read_forgets_the_run(void **)
{
    open_cache(16 * MIB);
    fill_batches(1, 18);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .every = 1, .err = EIO});
    assert_false(hits(1, 0, 2));
    fault_clear();
    assert_false(hits(1, 0, 1));
    assert_true(hits(1, 2, 1));
}

static void a_hanging_read_times_out(void **)
{
    open_cache(16 * MIB);
    fill_batches(1, 18);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .every = 1, .delay_ms = FAULT_UNTIL_RELEASED});
    assert_int_equal(read_once(run_of(1, 0, 100)), DFS_ETIMEOUT);
    assert_int_equal(read_once(run_of(1, 0, 1)), DFS_EBUSY);
    assert_int_equal(read_once(run_of(18, 0, 1)), 0);
    fault_release();
    assert_true(hits(1, 0, 100));
}

static void a_missing_directory_is_named(void **)
{
    char error[READ_CACHE_ERROR_MAX], *missing = tmpdir_path(dir, "missing");

    assert_int_equal(read_cache_new(missing, MIB, ENTRY, &cache, error), DFS_ENOTFOUND);
    assert_non_null(strstr(error, missing));
    free(missing);
}

static void the_index_keeps_live_entries_across_the_wrap_of_positions(void **)
{
    const uint64_t live = 20000, first = (UINT64_C(1) << 32) - 5 * live / 2;
    struct cache_index x;
    uint64_t found = 0, position;

    assert_int_equal(cache_index_init(&x, live), 0);
    for (x.start = x.end = first; x.end < first + 3 * live;) {
        x.start += x.end - x.start == live;
        x.end++;
        cache_index_put(&x, rand_mix64(x.end - 1), x.end - 1);
    }
    for (uint64_t i = first; i < x.end; i++) {
        if (!cache_index_get(&x, rand_mix64(i), &position))
            continue;
        assert_true(i >= x.start);
        assert_int_equal(position, i);
        found++;
    }
    assert_in_range(found, live * 98 / 100, live);
    cache_index_release(&x);
}

int main(void)
{
#define CACHE_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        CACHE_TEST(runs_are_read_from_memory_and_from_the_file),
        CACHE_TEST(the_whole_key_must_match),
        CACHE_TEST(a_scattered_run_is_filled_again),
        CACHE_TEST(entries_that_are_read_outlive_the_others),
        CACHE_TEST(a_scan_does_not_empty_a_full_cache),
        CACHE_TEST(fills_are_dropped_while_the_disk_hangs),
        CACHE_TEST(a_failed_write_costs_only_its_batch),
        CACHE_TEST(a_failed_read_forgets_the_run),
        CACHE_TEST(a_hanging_read_times_out),
        CACHE_TEST(a_missing_directory_is_named),
        cmocka_unit_test(the_index_keeps_live_entries_across_the_wrap_of_positions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
