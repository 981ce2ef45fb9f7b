/* Token buckets, and the lines of a load report. */
#include "tests/unit/net/unit.h"

#include "net/load/load_report.h"
#include "net/load/token_bucket.h"

static struct token_bucket bucket_with(uint64_t bytes_per_s, uint64_t iops)
{
    struct token_bucket b = {0};

    token_bucket_set(&b, (struct rate_limit){bytes_per_s, iops}, 0);
    return b;
}

static struct token_claim claim(struct token_bucket *b, uint64_t bytes, uint64_t now_ms)
{
    struct token_claim c = {.bytes = bytes, .operations = 1};

    token_bucket_claim(b, &c, now_ms);
    return c;
}

static void test_large_request_runs_and_leaves_a_debt(void **)
{
    struct token_bucket b = bucket_with(1000, 0);
    struct token_claim large = claim(&b, 5000, 0);
    struct token_claim next = claim(&b, 1, 0);

    assert_int_equal(token_bucket_wait_ms(&b, &large, 0), 0);
    assert_in_range(token_bucket_wait_ms(&b, &next, 0), 4000, 4001);
    assert_int_equal(token_bucket_wait_ms(&b, &next, 4000), 0);
}

static void test_idle_time_earns_one_second(void **)
{
    struct token_bucket b = bucket_with(0, 10);

    for (int i = 0; i < 30; i++)
        claim(&b, 1, 3600000);
    assert_in_range(token_bucket_debt_ms(&b, 3600000), 2000, 2001);
}

static void test_change_applies_to_those_that_wait(void **)
{
    struct token_bucket b = bucket_with(1000, 0);

    claim(&b, 101000, 0);
    struct token_claim next = claim(&b, 1, 0);

    token_bucket_set(&b, (struct rate_limit){100000, 0}, 0);
    assert_in_range(token_bucket_wait_ms(&b, &next, 0), 1000, 1001);
    token_bucket_set(&b, (struct rate_limit){0}, 0);
    assert_int_equal(token_bucket_wait_ms(&b, &next, 0), 0);
}

static void test_use_before_a_limit_is_no_debt(void **)
{
    struct token_bucket b = bucket_with(0, 0);

    claim(&b, 1000000, 0);
    token_bucket_set(&b, (struct rate_limit){1000, 0}, 0);
    assert_int_equal(token_bucket_debt_ms(&b, 0), 0);
}

static void test_refund_cancels_a_debt(void **)
{
    struct token_bucket b = bucket_with(1000, 0);
    struct token_claim large = claim(&b, 5000, 0);

    token_bucket_refund(&b, &large);
    assert_int_equal(token_bucket_debt_ms(&b, 0), 0);
}

static void test_report_ends_at_a_malformed_line(void **)
{
    struct bytes report = BYTES_LIT("disk:\033 1 2 3 4 5 6 7 8 9\nfs:a 1 2 3 4 5 6\nkey:b 1 2 -3 4 5 6\n");
    struct tenant_row row;

    assert_true(load_report_next(&report, &row));
    assert_null(strchr(row.name, '\033'));
    assert_int_equal(row.counts.wait_us, 6);
    assert_int_equal(row.counts.calls, 7);
    assert_int_equal(row.counts.continued, 8);
    assert_false(load_report_next(&report, &row)); /* it lacks columns */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_large_request_runs_and_leaves_a_debt),
        cmocka_unit_test(test_idle_time_earns_one_second),
        cmocka_unit_test(test_change_applies_to_those_that_wait),
        cmocka_unit_test(test_use_before_a_limit_is_no_debt),
        cmocka_unit_test(test_refund_cancels_a_debt),
        cmocka_unit_test(test_report_ends_at_a_malformed_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
