/* volume/encoding/row_sort.c and spool.c: any number of runs, with repeated keys. */
#include "tests/unit/needle/needle_test.h"

#include "tests/support/tmpdir.h"
#include "volume/encoding/row_sort.h"

#define KEYS 9000u

struct expected {
    uint64_t offset_of[KEYS]; /* the greatest; 0 = the key was not added, or has been seen */
    uint64_t least_key;
};

static int check_row(void *arg, const struct idx_row *row)
{
    struct expected *e = arg;

    assert_in_range(row->key, e->least_key, KEYS - 1);
    assert_int_equal(row->offset.units8, e->offset_of[row->key]);
    e->offset_of[row->key] = 0;
    e->least_key = row->key + 1;
    return 0;
}

static void test_sorts(void **)
{
    static const uint32_t rows[][2] = {{0, 4}, {1, 4}, {4, 4}, {5, 4}, {50, 1}, {5000, 9000}, {12000, 3000}, {12001, 333}};
    char *dir = tmpdir_new("row-sort");
    uint64_t seed = test_seed();

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct expected e = {0};
        struct row_sort *s;

        assert_int_equal(row_sort_new(dir, rows[i][1], &s), 0);
        for (uint32_t n = 0; n < rows[i][0]; n++) {
            struct idx_row row = {rnd_below(&seed, KEYS), {1 + rnd_below(&seed, 1000)}, 300};

            e.offset_of[row.key] = max_u64(e.offset_of[row.key], row.offset.units8);
            assert_int_equal(row_sort_add(s, &row), 0);
        }
        assert_int_equal(row_sort_each(s, check_row, &e), 0);
        for (uint32_t key = 0; key < KEYS; key++)
            assert_int_equal(e.offset_of[key], 0);
        row_sort_free(s);
    }
    tmpdir_free(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_sorts)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
