/* Tests the pure parts of the verdict on a node: the hold-down time, and the cover of the broken links between gateways. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "master/sets/gateway_links.h"
#include "needle/err.h"
#include "net/http/http_util.h"

#define TICK_MS 200u

static uint64_t now_ms;
static struct gateway_links links;

static int begin(void **)
{
    now_ms = 1000000;
    memset(&links, 0, sizeof links);
    return 0;
}

/* ---- the hold-down time ---- */

static void spend(struct hold_down *h, bool is_failing, uint32_t ms)
{
    for (uint64_t end_ms = now_ms + ms; now_ms < end_ms; now_ms += TICK_MS)
        hold_down_note(h, is_failing, now_ms);
}

/* Returns how long the node then stays out, and lets it work until its connections have settled. */
static uint64_t fail_once(struct hold_down *h)
{
    spend(h, true, 2000);
    uint64_t recovered_ms = now_ms;

    for (hold_down_note(h, false, now_ms); hold_down_is_on(h, now_ms); now_ms += TICK_MS)
        hold_down_note(h, false, now_ms);
    uint64_t out_ms = now_ms - recovered_ms;

    spend(h, false, HOLD_DOWN_SETTLE_MS);
    return out_ms;
}

static void test_the_time_doubles_with_each_relapse(void **)
{
    static const uint64_t expected_ms[] = {0, 10000, 20000, 40000, 40000};
    struct hold_down h = {0};

    for (size_t i = 0; i < sizeof expected_ms / sizeof *expected_ms; i++)
        assert_int_equal(fail_once(&h), expected_ms[i]);
    spend(&h, false, HOLD_DOWN_RELAPSE_MS);
    assert_int_equal(fail_once(&h), 0);
}

static void test_the_aftermath_of_an_outage_is_no_relapse(void **)
{
    struct hold_down h = {0};

    spend(&h, true, 2000);
    spend(&h, false, 500);
    spend(&h, true, HOLD_DOWN_SETTLE_MS - 1000);
    spend(&h, false, 2000);
    assert_false(hold_down_is_on(&h, now_ms));
    assert_int_equal(fail_once(&h), HOLD_DOWN_MIN_MS);
}

static void test_a_flapping_node_stays_out_and_returns_soon_after(void **)
{
    struct hold_down h = {0};

    assert_int_equal(fail_once(&h), 0);
    for (int round = 0; round < 100; round++) {
        spend(&h, true, 2000);
        spend(&h, false, 8000);
        assert_true(hold_down_is_on(&h, now_ms));
    }
    assert_int_equal(fail_once(&h), HOLD_DOWN_MIN_MS);
}

static void test_an_early_end_keeps_the_history(void **)
{
    struct hold_down h = {0};

    fail_once(&h);
    spend(&h, true, 1000);
    spend(&h, false, 1000);
    hold_down_end(&h, now_ms);
    assert_false(hold_down_is_on(&h, now_ms));
    assert_int_equal(fail_once(&h), 2 * HOLD_DOWN_MIN_MS);
}

/* ---- gateways ---- */

static int send_form(const char *form)
{
    struct http_params params;

    http_params_init(&params);
    assert_int_equal(http_params_parse(&params, bytes_str(form)), 0);
    int rc = gateway_links_take_report(&links, &params, now_ms);

    http_params_release(&params);
    return rc;
}

/* Each word names a gateway that runs, followed by those that it reports.  Returns the faulty ones after so many seconds. */
static const char *after(uint32_t seconds, uint32_t gateways, const char *words)
{
    static char faulty[LINKED_GATEWAYS_MAX + 1];
    char word[8], form[256];
    size_t count = 0;

    for (uint64_t end_ms = now_ms + 1000ull * seconds; now_ms < end_ms; now_ms += TICK_MS) {
        const char *rest = words;

        for (int used = 0; sscanf(rest, "%7s%n", word, &used) == 1; rest += used) {
            int length = snprintf(form, sizeof form, "service=s3&gateways=%u&address=%c:1", gateways, word[0]);

            for (int i = 1; word[i] != '\0'; i++)
                length += snprintf(form + length, sizeof form - (size_t)length, "&peer%d=%c:1", i - 1, word[i]);
            assert_int_equal(send_form(form), 0);
        }
        gateway_links_review(&links, now_ms);
    }
    FOREACH_GATEWAY (g, &links)
        if (g->is_faulty)
            faulty[count++] = g->address[0];
    faulty[count] = '\0';
    return faulty;
}

static void test_who_is_faulty(void **state)
{
    static const struct {
        uint32_t gateways;
        const char *reports, *faulty;
    } rows[] = {
        {3, "ac bc c", "c"},          /* nobody reaches it */
        {3, "abc b c", "a"},          /* it complains about all others */
        {3, "ac bc cab", "c"},        /* both */
        {3, "ab ba c", ""},           /* the third forwards the calls */
        {3, "abc bac cab", ""},       /* none is better */
        {3, "ac bc", ""},             /* it has ended */
        {5, "ade bde cde", ""},       /* two have ended */
        {2, "ab b", "b"},             /* nobody could forward */
        {2, "ab ba", "a"},            /* only one end goes */
        {5, "ade bde cde d e", "de"}, /* two faults */
        {5, "acde bcde c d e", "ab"}, /* fewer than half */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin(state);
        assert_string_equal(after(1, rows[i].gateways, rows[i].reports), "");
        assert_string_equal(after(4, rows[i].gateways, rows[i].reports), rows[i].faulty);
    }
}

static void test_a_verdict_lasts_as_long_as_the_reports(void **)
{
    assert_string_equal(after(3, 3, "ac bc c"), "c");
    assert_string_equal(after(60, 3, "ac bc"), "c");
    assert_string_equal(after(1, 3, "a b"), "");
    assert_string_equal(after(3, 3, "ac bc c"), "c");
    assert_string_equal(after(9, 3, "a b"), "c");
    assert_string_equal(after(2, 3, "a b"), "");
    after(HOLD_DOWN_RELAPSE_MS / 1000, 3, "");
    assert_int_equal(links.count, 0);
}

static void test_a_verdict_outlasts_the_end_of_a_witness(void **)
{
    assert_string_equal(after(3, 3, "ac bc c"), "c");
    assert_string_equal(after(60, 3, "ac"), "c");
    assert_string_equal(after(1, 3, "a"), "");
}

static void test_a_gateway_that_has_ended_forwards_no_calls(void **)
{
    links.census[SERVICE_S3] = (struct gateway_census){.running = 3, .ended = 1};
    assert_string_equal(after(4, 3, "ac c"), "");
    links.census[SERVICE_S3].running = 2;
    assert_string_equal(after(4, 3, "ac c"), "c");
}

/* The gateways forget one another when the holder of partition 0 cannot be reached. */
static void test_one_complaint_is_not_enough_when_the_lists_have_shrunk(void **)
{
    after(1, 3, "a b c");
    assert_string_equal(after(20, 2, "ab b"), "");
}

static void test_bad_reports_change_nothing(void **)
{
    char form[128];

    assert_int_equal(send_form("service=s3&address=a:1&peer0=b:1,c:1"), DFS_EINVAL);
    assert_int_equal(send_form("service=s3&address=a:1&peer0=b:1&peer0.fault=x"), DFS_EINVAL);
    assert_int_equal(send_form("service=s3&peer0=b:1"), DFS_EINVAL);
    assert_int_equal(send_form("service=other&address=a:1&peer0=b:1"), 0);
    assert_int_equal(links.count, 0);
    for (uint32_t i = 0; i < 2 * LINKED_GATEWAYS_MAX; i++) {
        snprintf(form, sizeof form, "service=fs&address=a%u:1&peer0=b%u:1&peer0.fault=99&peer1=a%u:1", i, i, i);
        assert_int_equal(send_form(form), 0);
        gateway_links_review(&links, now_ms);
    }
    assert_int_equal(links.count, LINKED_GATEWAYS_MAX);
    assert_string_equal(after(4, 3, ""), "");
    assert_int_equal(links.count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_the_time_doubles_with_each_relapse, begin),
        cmocka_unit_test_setup(test_the_aftermath_of_an_outage_is_no_relapse, begin),
        cmocka_unit_test_setup(test_a_flapping_node_stays_out_and_returns_soon_after, begin),
        cmocka_unit_test_setup(test_an_early_end_keeps_the_history, begin),
        cmocka_unit_test_setup(test_who_is_faulty, begin),
        cmocka_unit_test_setup(test_a_verdict_lasts_as_long_as_the_reports, begin),
        cmocka_unit_test_setup(test_a_verdict_outlasts_the_end_of_a_witness, begin),
        cmocka_unit_test_setup(test_a_gateway_that_has_ended_forwards_no_calls, begin),
        cmocka_unit_test_setup(test_one_complaint_is_not_enough_when_the_lists_have_shrunk, begin),
        cmocka_unit_test_setup(test_bad_reports_change_nothing, begin),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
