/* The pool of large buffers: its sizes, reuse, periods and limit. */
#include "tests/unit/net/unit.h"

#include "gateway/buffer_pool.h"

#define MIB (1u << 20)

static void test_capacities(void **)
{
    for (uint32_t bytes = 1; bytes <= BUFFER_BYTES_MAX; bytes += bytes / 16 + 1) {
        uint32_t capacity = buffer_capacity(bytes);

        assert_in_range(capacity, bytes, bytes + bytes / 4);
        assert_int_equal(buffer_capacity(capacity), capacity);
    }
    assert_int_equal(buffer_capacity(BUFFER_BYTES_MAX - 1), BUFFER_BYTES_MAX);
}

static void test_a_period_frees_only_what_it_did_not_need(void **)
{
    struct buffer_pool p = {0};
    char *first = buffer_pool_get(&p, MIB), *second = buffer_pool_get(&p, MIB);

    buffer_pool_put(&p, first, MIB);
    buffer_pool_put(&p, second, MIB);
    buffer_pool_end_period(&p, false);
    assert_false(buffer_pool_shrink(&p));
    assert_ptr_equal(buffer_pool_get(&p, MIB - 1), second);
    buffer_pool_put(&p, second, MIB - 1);
    buffer_pool_end_period(&p, false);
    assert_false(buffer_pool_shrink(&p));
    assert_int_equal(p.mapped_bytes, MIB);
    buffer_pool_release(&p);
    assert_int_equal(p.mapped_bytes, 0);
}

static void test_spares_of_other_sizes_stay_within_the_limit(void **)
{
    struct buffer_pool p = {.limit_bytes = UINT64_C(4) * MIB};

    for (uint32_t bytes = MIB / 8; bytes <= 4 * MIB; bytes += MIB / 8) {
        char *buffer = buffer_pool_get(&p, bytes);

        buffer[bytes - 1] = 1;
        assert_in_range(p.mapped_bytes, bytes, p.limit_bytes);
        buffer_pool_put(&p, buffer, bytes);
    }
    buffer_pool_release(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_capacities),
        cmocka_unit_test(test_a_period_frees_only_what_it_did_not_need),
        cmocka_unit_test(test_spares_of_other_sizes_stay_within_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
