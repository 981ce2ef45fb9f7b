/* Block sums: what they accept and reject, however the data arrived, and what their cache keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "volume/engine/cache/block_sums.h"

#define BLOCK      SUM_BLOCK_BYTES
#define DATA_BYTES (5 * BLOCK + 100)
#define NO_LIMIT   UINT64_MAX

static char data[DATA_BYTES];

static struct block_sums *sums_of(size_t bytes, size_t step)
{
    struct running_crc c = {0};

    for (size_t at = 0; at < bytes; at += step)
        running_crc_add(&c, bytes_of(data + at, min_u64(step, bytes - at)));
    assert_int_equal(c.crc, crc32c(0, data, bytes));
    struct block_sums *s = block_sums_new(&c);

    running_crc_release(&c);
    assert_non_null(s);
    return s;
}

static bool matches(const struct block_sums *s, size_t from, size_t to)
{
    return block_sums_match(s, from, bytes_of(data + from, to - from));
}

static void a_changed_bit_fails_exactly_the_ranges_that_have_it(void **)
{
    static const size_t lengths[] = {1, BLOCK - 1, BLOCK, BLOCK + 1, 5 * BLOCK, DATA_BYTES};
    static const size_t steps[] = {1000, BLOCK, DATA_BYTES};

    for (size_t i = 0; i < ARRAY_LEN(lengths) * ARRAY_LEN(steps); i++) {
        size_t n = lengths[i / ARRAY_LEN(steps)];
        size_t changed = n - 1 - i * 5003 % n;
        struct block_sums *s = sums_of(n, steps[i % ARRAY_LEN(steps)]);

        data[changed] ^= 4;
        for (size_t from = 0; from < n; from += BLOCK)
            for (size_t end = from + BLOCK; end < n + BLOCK; end += BLOCK)
                assert_int_equal(matches(s, from, min_u64(end, n)), changed < from || changed >= end);
        data[changed] ^= 4;
        block_sums_unref(s);
    }
}

static void put(struct file_sums *f, uint64_t pos, uint64_t limit_bytes)
{
    struct block_sums *s = sums_of(DATA_BYTES, DATA_BYTES);

    file_sums_put(f, pos, s, limit_bytes);
    block_sums_unref(s);
}

static bool has(const struct file_sums *f, uint64_t pos)
{
    struct block_sums *s = file_sums_get(f, pos);
    bool is_there = s != NULL;

    block_sums_unref(s);
    return is_there;
}

static void the_least_recently_used_of_any_file_go_first(void **)
{
    struct file_sums a = {0}, b = {0};

    put(&a, 8, NO_LIMIT);
    uint64_t each = file_sums_memory_bytes(&a);

    put(&b, 8, 3 * each);
    put(&a, 16, 3 * each);
    put(&a, 16, 3 * each);
    assert_true(has(&a, 8));
    put(&a, 24, 3 * each);
    assert_false(has(&b, 8));
    assert_true(has(&a, 8) && has(&a, 16) && has(&a, 24));
    assert_int_equal(file_sums_memory_bytes(&a), 3 * each);
    put(&b, 8, 0);
    assert_true(has(&b, 8));
    assert_int_equal(file_sums_memory_bytes(&a), 0);
    file_sums_release(&b);
}

static void a_reader_keeps_what_the_cache_drops(void **)
{
    struct file_sums a = {0}, b = {0};

    put(&a, 8, NO_LIMIT);
    put(&a, 16, NO_LIMIT);
    put(&b, 8, NO_LIMIT);
    struct block_sums *held = file_sums_get(&a, 8);

    file_sums_forget(&a, 8);
    assert_true(!has(&a, 8) && has(&a, 16));
    file_sums_release(&a);
    assert_true(!has(&a, 16) && has(&b, 8));
    assert_true(matches(held, 0, DATA_BYTES));
    block_sums_unref(held);
    file_sums_release(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_changed_bit_fails_exactly_the_ranges_that_have_it),
        cmocka_unit_test(the_least_recently_used_of_any_file_go_first),
        cmocka_unit_test(a_reader_keeps_what_the_cache_drops),
    };

    for (size_t i = 0; i < sizeof data; i++)
        data[i] = (char)(i * i >> 7);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
