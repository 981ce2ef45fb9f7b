/* Buffers for direct reads are aligned and never overlap, whether they come from the huge pages or from the heap. */
#include "volume/engine/read/direct_buffer.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "net/sys/memory.h"

#define COUNT 20 /* more than the huge pages hold */

static size_t bytes_of_buffer(int i)
{
    return (size_t)(i == 3 ? 4096 : 1024 + 128) << 10;
}

static void buffers_are_apart_and_reused(void **state)
{
    char *buffers[COUNT];

    (void)state;
    for (int i = 0; i < COUNT; i++) {
        buffers[i] = direct_buffer_new(bytes_of_buffer(i));
        assert_true(buffers[i] != NULL && (uintptr_t)buffers[i] % memory_page_bytes() == 0);
        buffers[i][0] = buffers[i][bytes_of_buffer(i) - 1] = 1;
        for (int k = 0; k < i; k++)
            assert_true((uintptr_t)buffers[k] + bytes_of_buffer(k) <= (uintptr_t)buffers[i] ||
                        (uintptr_t)buffers[i] + bytes_of_buffer(i) <= (uintptr_t)buffers[k]);
    }
    direct_buffer_free(NULL);
    direct_buffer_free(malloc(1));
    direct_buffer_free(buffers[5]);
    assert_ptr_equal(direct_buffer_new(1), buffers[5]);
    for (int i = 0; i < COUNT; i++)
        direct_buffer_free(buffers[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(buffers_are_apart_and_reused)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
