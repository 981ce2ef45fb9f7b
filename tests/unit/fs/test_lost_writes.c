/* The ranges that an export has lost, against a mask of bytes and at their limit. */
#include "tests/unit/bench/unit.h"

#include <stdlib.h>

#include "gateway/fs/mount/lost_writes.h"
#include "net/sys/rand.h"

#define FILES      3u
#define FILE_BYTES 12u

static void a_file_is_affected_exactly_while_a_byte_is_lost(void **)
{
    struct lost_writes l = {0};
    uint32_t masks[FILES] = {0};

    for (uint64_t step = 1; step < 20000; step++) {
        uint64_t dice = rand_mix64(step);
        uint64_t file = dice % FILES, start = (dice >> 8) % FILE_BYTES;
        uint64_t end = start + 1 + (dice >> 16) % (FILE_BYTES - start);
        uint32_t mask = (1u << end) - (1u << start);

        if ((dice >> 32) % 8 == 0) {
            lost_writes_add(&l, file, start, end);
            masks[file] |= mask;
        } else {
            lost_writes_remove(&l, file, start, end);
            masks[file] &= ~mask;
        }
        for (uint32_t i = 0; i < FILES; i++)
            assert_int_equal(lost_writes_affect(&l, i), masks[i] != 0);
    }
    free(l.v);
}

static void only_a_later_truncation_ends_a_loss(void **)
{
    struct lost_writes l = {0};

    lost_writes_add(&l, 1, 0, 10);
    lost_writes_observe(&l, 1, 7, 7);
    lost_writes_observe(&l, 1, 8, 7);
    assert_true(lost_writes_affect(&l, 1));
    lost_writes_observe(&l, 1, 10, 9);
    assert_false(lost_writes_affect(&l, 1));
    free(l.v);
}

static void the_limit_hides_no_loss(void **)
{
    struct lost_writes l = {0};

    for (uint64_t i = 0; i <= LOST_RANGES_MAX; i++)
        lost_writes_add(&l, 1, 2 * i, 2 * i + 1);
    lost_writes_remove(&l, 1, 0, UINT64_C(2) * LOST_RANGES_MAX);
    assert_true(lost_writes_affect(&l, 1));
    assert_false(lost_writes_affect(&l, 2));
    for (uint64_t file = 2; file <= LOST_RANGES_MAX + 1; file++)
        lost_writes_add(&l, file, 0, 1);
    assert_int_equal(l.count, LOST_RANGES_MAX);
    assert_true(lost_writes_affect(&l, LOST_RANGES_MAX + 1));
    free(l.v);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_is_affected_exactly_while_a_byte_is_lost),
        cmocka_unit_test(only_a_later_truncation_ends_a_loss),
        cmocka_unit_test(the_limit_hides_no_loss),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
