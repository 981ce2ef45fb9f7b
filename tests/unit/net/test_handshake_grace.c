/* Which handshakes lengthen the timeouts. */
#include "tests/unit/net/unit.h"

#include "net/http/handshake_grace.h"

static void test_distance_earns_no_grace(void **state)
{
    struct handshake_grace g = {0};

    (void)state;
    handshake_grace_note(&g, 140, 1000);
    handshake_grace_note(&g, 170, 2000);
    assert_int_equal(handshake_grace_ms(&g, 2000), 0);
}

static void test_delay_earns_a_limited_grace_for_a_while(void **state)
{
    struct handshake_grace g = {0};

    (void)state;
    handshake_grace_note(&g, 3, 1000);
    handshake_grace_note(&g, 170, 2000);
    assert_in_range(handshake_grace_ms(&g, 2000), 1000, 2000);
    handshake_grace_note(&g, 9000, 12000);
    assert_int_equal(handshake_grace_ms(&g, 12000), 6000);
    assert_int_equal(handshake_grace_ms(&g, 30000), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_distance_earns_no_grace),
        cmocka_unit_test(test_delay_earns_a_limited_grace_for_a_while),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
