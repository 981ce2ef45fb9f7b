/* A selection keeps the least keys with complete sums, in whatever order they are offered. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/inventory/selection.h"
#include "needle/order.h"

#define KEYS 101u /* a prime, so that every stride visits all keys */

struct row {
    uint64_t key, offers;
};

static void check(uint32_t limit, uint32_t stride)
{
    struct selection s = {.order = order_by_u64, .row_bytes = sizeof(struct row), .limit = limit};

    for (uint32_t i = 1; i <= 3 * KEYS; i++) {
        uint64_t key = i * stride % KEYS;
        struct row *row = selection_get(&s, &key, sizeof key);

        if (row != NULL)
            row->offers++;
    }
    assert_int_equal(s.count, limit < KEYS ? limit : KEYS);
    assert_int_equal(s.has_more, limit < KEYS);
    for (uint32_t i = 0; i < s.count; i++) {
        const struct row *row = s.rows[i];

        assert_int_equal(row->key, i);
        assert_int_equal(row->offers, 3);
    }
    selection_clear(&s);
    assert_false(s.has_more);
}

static void the_least_keys_are_kept(void **)
{
    static const uint32_t limits[] = {1, 2, 17, KEYS - 1, KEYS, KEYS + 1};

    for (size_t i = 0; i < sizeof limits / sizeof *limits; i++)
        for (uint32_t stride = 1; stride < KEYS; stride++)
            check(limits[i], stride);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_least_keys_are_kept)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
