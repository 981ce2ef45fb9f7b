/* The metrics of tenants stay bounded, lose no count, and keep the tenants that matter. */
#include "tests/unit/net/unit.h"
#include <stdio.h>
#include <stdlib.h>

#include "gateway/tenant_sizes.h"
#include "gateway/tenant_totals.h"

#define MANY    5000u
#define HOUR_MS 3600000u

struct samples {
    uint32_t count;
    uint64_t sum;
};

static struct samples samples_of(const struct text_buffer *text, const char *prefix)
{
    struct samples found = {0};

    for (const char *at = strstr(text->data, prefix); at != NULL; at = strstr(at + 1, prefix)) {
        found.count++;
        found.sum += strtoull(strchr(at, ' '), NULL, 10);
    }
    return found;
}

static struct samples calls_in(struct tenant_totals *totals, const char *prefix)
{
    struct text_buffer text = {0};

    tenant_totals_write(&totals, 1, &text);
    struct samples found = samples_of(&text, prefix);

    text_release(&text);
    return found;
}

static void test_totals_are_bounded_and_complete(void **)
{
    struct tenant_totals *totals;
    struct tenant_load *load;
    char name[TENANT_NAME_MAX];

    assert_int_equal(tenant_totals_new(&totals), 0);
    assert_int_equal(tenant_load_new(&load), 0);
    for (uint32_t i = 1; i <= MANY; i++) {
        snprintf(name, sizeof name, "fs:%u", i);
        tenant_load_add(load, name, &(struct tenant_counts){.calls = 1}, 0);
        if (i % 20 == 0)
            tenant_totals_collect(totals, load, 0);
    }
    struct samples all = calls_in(totals, "calls_total{");

    assert_int_equal(all.count, TENANT_TOTALS_MAX + 1);
    assert_int_equal(all.sum, MANY);
    tenant_totals_collect(totals, load, HOUR_MS);
    tenant_load_add(load, "fs:late", &(struct tenant_counts){.calls = 3}, HOUR_MS);
    tenant_totals_collect(totals, load, HOUR_MS);
    assert_int_equal(calls_in(totals, "calls_total{tenant=\"fs:").sum, 3);
    tenant_load_free(load);
    tenant_totals_free(totals);
}

static void test_sizes_keep_the_fullest(void **)
{
    struct tenant_size full = {.name = "bucket:full", .bytes = 8, .quota_bytes = 10};
    struct text_buffer text = {0};
    struct tenant_sizes *sizes;

    assert_int_equal(tenant_sizes_new(&sizes), 0);
    tenant_sizes_note(sizes, 0, &full);
    full.bytes = 9;
    tenant_sizes_note(sizes, 0, &full);
    for (uint32_t i = 0; i < MANY; i++) {
        struct tenant_size large = {.bytes = 100 + i};

        snprintf(large.name, sizeof large.name, "bucket:%u", i);
        tenant_sizes_note(sizes, i % 2, &large);
    }
    tenant_sizes_publish(sizes, 0);
    tenant_sizes_publish(sizes, 1);
    tenant_sizes_write(&sizes, 1, &text);
    assert_int_equal(samples_of(&text, "size_bytes{").count, TENANT_SIZES_MAX);
    assert_int_equal(samples_of(&text, "size_bytes{tenant=\"bucket:full\"").sum, 9);
    assert_int_equal(samples_of(&text, "size_bytes{tenant=\"bucket:4999\"").count, 1);
    text_release(&text);
    tenant_sizes_free(sizes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_totals_are_bounded_and_complete),
        cmocka_unit_test(test_sizes_keep_the_fullest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
