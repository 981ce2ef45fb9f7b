/* The fair queue before a modelled device, the names of tenants, and their counters. */
#include <stdio.h>

#include "tests/unit/net/unit.h"

#include "net/load/fair_queue.h"
#include "net/load/tenant_load.h"

#define MIB     (UINT64_C(1) << 20)
#define TICKETS (FAIR_TENANTS_MAX + 100)

static struct fair_queue queue;
static struct fair_ticket tickets[TICKETS];
static uint32_t used;
static uint64_t now_ms;

static int setup(void **)
{
    fair_queue_init(&queue, (struct fair_queue_options){MIB, 128 * MIB, FAIR_DELAY_MS, false});
    used = 0;
    now_ms = 1000;
    return 0;
}

static int teardown(void **)
{
    for (uint32_t i = 0; i < used; i++)
        fair_queue_remove(&queue, &tickets[i]);
    assert_int_equal(queue.flow_count, 0);
    assert_int_equal(queue.running_cost, 0);
    assert_int_equal(queue.waiting_tenants, 0);
    return 0;
}

/* Returns the last one. */
static struct fair_ticket *add(uint64_t tenant, uint64_t cost, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        tickets[used] = (struct fair_ticket){.tenant = tenant, .cost = cost};
        fair_queue_add(&queue, &tickets[used++]);
    }
    return &tickets[used - 1];
}

static struct fair_ticket *serve_one(void)
{
    struct fair_ticket *t = fair_queue_next(&queue, now_ms);

    fair_queue_done(&queue, t, now_ms);
    return t;
}

/* Keeps a device busy that has a latency, and then serves one ticket at a time.  Returns the last time of service. */
static uint64_t saturate(uint64_t latency_ms, uint64_t each_ms, uint32_t count)
{
    static struct fair_ticket *device[TICKETS];
    uint32_t started = 0;
    uint64_t service_ms = 0;
    struct fair_ticket *t;

    for (uint32_t served = 0; served < count || served < started; served++) {
        while (served < count && (t = fair_queue_next(&queue, now_ms)) != NULL)
            device[started++ % TICKETS] = t;
        t = device[served % TICKETS];
        now_ms = max_u64(now_ms, t->started_ms + latency_ms) + each_ms;
        service_ms = now_ms - t->started_ms;
        fair_queue_done(&queue, t, now_ms);
        fair_queue_add(&queue, t);
    }
    return service_ms;
}

static void test_shares_depend_on_neither_size_nor_number(void **)
{
    uint64_t served[3] = {0};

    add(0, MIB, 256);
    add(1, MIB / 4, 2);
    add(2, 8 * MIB, 1);
    while (served[0] < 1000 * MIB) {
        struct fair_ticket *t = serve_one();

        served[t->tenant] += t->cost;
        fair_queue_add(&queue, t);
    }
    assert_in_range(served[1], 999 * MIB, 1001 * MIB);
    assert_in_range(served[2], 992 * MIB, 1008 * MIB);
}

static void test_newcomer_is_next_but_has_saved_no_turns(void **)
{
    add(0, MIB, 100);
    for (int i = 0; i < 50; i++)
        serve_one();
    add(1, MIB, 10);
    assert_int_equal(serve_one()->tenant, 1);
    assert_int_equal(serve_one()->tenant, 0);
}

static void test_four_run_whatever_they_cost(void **)
{
    add(0, 1000 * MIB, 5);
    for (int i = 0; i < 4; i++)
        assert_non_null(fair_queue_next(&queue, now_ms));
    assert_null(fair_queue_next(&queue, now_ms));
}

static void test_window_follows_the_device(void **)
{
    add(0, MIB, 256);
    saturate(0, 0, 1000);
    assert_int_equal(queue.window, 128 * MIB);
    assert_in_range(saturate(0, 10, 60000), 40, 200); /* ten minutes, in which the delay must not creep up */
}

static void test_latency_is_not_taken_for_load(void **)
{
    add(0, MIB, 256);
    saturate(0, 1, 100);
    saturate(300, 1, 5000);
    assert_int_equal(queue.window, 128 * MIB);
}

static void test_without_latency_all_time_is_load(void **)
{
    fair_queue_init(&queue, (struct fair_queue_options){MIB, 128 * MIB, FAIR_DELAY_MS, true});
    add(0, MIB, 256);
    for (int i = 0; i < 100; i++)
        fair_queue_add(&queue, serve_one());
    assert_in_range(queue.window, MIB, 3 * MIB); /* it has not been the limit */
    saturate(0, 0, 2000);
    assert_int_equal(queue.window, 128 * MIB);
    saturate(300, 1, 5000);
    assert_int_equal(queue.window, MIB);
}

static void test_newest_first_while_clients_give_up(void **)
{
    struct fair_ticket *newest = add(0, MIB, 10);
    struct fair_ticket continued = {.cost = MIB, .is_continued = true};

    fair_queue_abandon(&queue, &tickets[0], now_ms);
    fair_queue_add(&queue, &continued);
    assert_ptr_equal(serve_one(), &continued);
    assert_ptr_equal(serve_one(), newest);
    now_ms += FAIR_NEWEST_FIRST_MS;
    assert_ptr_equal(serve_one(), &tickets[1]);
}

static void test_a_timeout_without_a_ticket_reorders_only_its_tenant(void **)
{
    struct fair_ticket *newest = add(0, MIB, 10);

    fair_queue_note_timeout(&queue, FAIR_BUCKETS, now_ms);
    assert_ptr_equal(serve_one(), &tickets[0]);
    fair_queue_note_timeout(&queue, 0, now_ms);
    assert_ptr_equal(serve_one(), newest);
}

static void test_tenants_beyond_the_limit_share_their_turns(void **)
{
    for (uint32_t i = 0; i < TICKETS; i++)
        add(i, MIB, 1);
    assert_int_equal(queue.waiting_tenants, FAIR_TENANTS_MAX + 1);
    for (uint32_t i = 0; i < TICKETS; i++)
        assert_int_equal(serve_one()->tenant, i);
}

static void test_names(void **)
{
    char name[TENANT_NAME_MAX], overlong[2 * TENANT_NAME_MAX];

    assert_string_equal(tenant_name(TENANT_DISK, BYTES_LIT("a\r\n\xff"), name), "disk:a???");
    snprintf(overlong, sizeof overlong, "disk:%0200d", 0);
    assert_false(tenant_is_of_gateway(bytes_str(overlong)));
    assert_true(tenant_is_of_gateway(bytes_str(tenant_name(TENANT_FS, bytes_str(overlong), name))));
    uint64_t first_id = tenant_id(name);

    overlong[strlen(overlong) - 1] = '1';
    assert_int_not_equal(tenant_id(tenant_name(TENANT_FS, bytes_str(overlong), name)), first_id);
    assert_false(tenant_is_of_gateway(BYTES_LIT(TENANT_REPAIR)));
    assert_false(tenant_is_of_gateway(BYTES_LIT("disk:a b")));
    assert_false(tenant_is_of_gateway(BYTES_NONE));
}

static void test_busiest_names_stay_for_two_periods(void **)
{
    struct tenant_row rows[TENANT_LOAD_ROWS_MAX];
    struct tenant_load *load;
    char name[TENANT_NAME_MAX];

    assert_int_equal(tenant_load_new(&load), 0);
    tenant_load_add(load, "disk:busy", &(struct tenant_counts){.reads = 5}, 0);
    for (int i = 0; i < 10000; i++) {
        snprintf(name, sizeof name, "disk:%d", i);
        tenant_load_add(load, name, &(struct tenant_counts){.reads = 1}, 0);
    }
    tenant_load_add(load, "disk:busy", &(struct tenant_counts){.reads = 2}, TENANT_LOAD_PERIOD_MS);
    assert_int_equal(tenant_load_busiest(load, TENANT_LOAD_PERIOD_MS, rows, TENANT_LOAD_ROWS_MAX), TENANT_LOAD_ROWS_MAX);
    assert_string_equal(rows[0].name, "disk:busy");
    assert_int_equal(rows[0].counts.reads, 7);
    assert_int_equal(tenant_load_busiest(load, 2 * TENANT_LOAD_PERIOD_MS, rows, TENANT_LOAD_ROWS_MAX), 1);
    assert_int_equal(rows[0].counts.reads, 2);
    tenant_load_free(load);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_shares_depend_on_neither_size_nor_number, setup, teardown),
        cmocka_unit_test_setup_teardown(test_newcomer_is_next_but_has_saved_no_turns, setup, teardown),
        cmocka_unit_test_setup_teardown(test_four_run_whatever_they_cost, setup, teardown),
        cmocka_unit_test_setup_teardown(test_window_follows_the_device, setup, teardown),
        cmocka_unit_test_setup_teardown(test_latency_is_not_taken_for_load, setup, teardown),
        cmocka_unit_test_setup_teardown(test_without_latency_all_time_is_load, setup, teardown),
        cmocka_unit_test_setup_teardown(test_newest_first_while_clients_give_up, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_timeout_without_a_ticket_reorders_only_its_tenant, setup, teardown),
        cmocka_unit_test_setup_teardown(test_tenants_beyond_the_limit_share_their_turns, setup, teardown),
        cmocka_unit_test(test_names),
        cmocka_unit_test(test_busiest_names_stay_for_two_periods),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
