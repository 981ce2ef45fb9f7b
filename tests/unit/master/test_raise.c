/* The order of replications, by which `dfs collection set -all` raises a collection without lowering a volume. */
#include "tests/unit/net/unit.h"

#include "master/policy/raise.h"

static struct replica_placement nth(unsigned n)
{
    return (struct replica_placement){(uint8_t)(n / 16), (uint8_t)(n / 4 % 4), (uint8_t)(n % 4)};
}

static void more_replicas_do_not_replace_a_rack(void **)
{
    const struct replica_placement servers = {0, 0, 2}, racks = {0, 1, 0};

    assert_false(replication_covers(servers, racks));
    assert_false(replication_covers(racks, servers));
    assert_true(replication_covers(racks, (struct replica_placement){0, 0, 1}));
    assert_int_equal(replica_placement_to_byte(replication_covering(servers, racks)), 11);
}

static void the_covering_replication_is_the_weakest_that_covers_both(void **)
{
    for (unsigned pair = 0; pair < 48 * 48; pair++) {
        struct replica_placement a = nth(pair / 48), b = nth(pair % 48), both = replication_covering(a, b);

        assert_true(replication_covers(both, a) && replication_covers(both, b));
        for (unsigned other = 0; other < 48; other++)
            if (replication_covers(nth(other), a) && replication_covers(nth(other), b))
                assert_true(replication_covers(nth(other), both));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(more_replicas_do_not_replace_a_rack),
                                       cmocka_unit_test(the_covering_replication_is_the_weakest_that_covers_both)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
