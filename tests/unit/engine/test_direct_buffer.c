/* Buffers for direct reads are aligned and never overlap, whether they come from the huge pages or from the heap. */
#include "volume/engine/read/direct_buffer.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "net/sys/memory.h"

#define COUNT      20 /* more than the huge pages hold */
#define MIB        ((size_t)1 << 20)
#define POOL_BYTES (64 * MIB)
#define REGION_MIB 24

static size_t bytes_of_buffer(int i)
{
    return (size_t)(i == 3 ? 4096 : 1024 + 128) << 10;
}

static void buffers_are_apart_and_reused(void **)
{
    char *buffers[COUNT];

    for (int i = 0; i < COUNT; i++) {
        buffers[i] = direct_buffer_new(bytes_of_buffer(i), POOL_BYTES);
        assert_true(buffers[i] != NULL && (uintptr_t)buffers[i] % memory_page_bytes() == 0);
        buffers[i][0] = buffers[i][bytes_of_buffer(i) - 1] = 1;
        for (int k = 0; k < i; k++)
            assert_true((uintptr_t)buffers[k] + bytes_of_buffer(k) <= (uintptr_t)buffers[i] ||
                        (uintptr_t)buffers[i] + bytes_of_buffer(i) <= (uintptr_t)buffers[k]);
    }
    direct_buffer_free(NULL);
    direct_buffer_free(malloc(1));
    direct_buffer_free(buffers[5]);
    assert_ptr_equal(direct_buffer_new(1, POOL_BYTES), buffers[5]);
    for (int i = 0; i < COUNT; i++)
        direct_buffer_free(buffers[i]);
}

static size_t mib_to_borrow(uint64_t pool_bytes)
{
    void *buffers[100];
    size_t count = 0;
    uint64_t shortages = direct_buffer_shortages();

    while (count < 100 && (buffers[count] = direct_buffer_borrow(MIB, pool_bytes)) != NULL)
        count++;
    assert_int_equal(direct_buffer_shortages(), shortages + 1);
    for (size_t i = 0; i < count; i++)
        direct_buffer_free(buffers[i]);
    return count;
}

static void the_region_follows_the_pool_up_to_a_limit(void **)
{
    assert_int_equal(mib_to_borrow(POOL_BYTES), REGION_MIB);
    assert_int_equal(mib_to_borrow(100 * POOL_BYTES), 48);
    assert_null(direct_buffer_borrow(REGION_MIB * MIB + 1, POOL_BYTES));
}

static void kept_buffers_leave_half_of_the_region(void **)
{
    void *kept[REGION_MIB];

    for (int i = 0; i < REGION_MIB; i++)
        kept[i] = direct_buffer_new(MIB, POOL_BYTES);
    assert_int_equal(mib_to_borrow(POOL_BYTES), REGION_MIB / 2);
    for (int i = 0; i < REGION_MIB; i++)
        direct_buffer_free(kept[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(buffers_are_apart_and_reused),
        cmocka_unit_test(the_region_follows_the_pool_up_to_a_limit),
        cmocka_unit_test(kept_buffers_leave_half_of_the_region),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
