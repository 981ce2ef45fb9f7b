/* Blocks of ids, with a simulated leader and clock: no key is handed out twice, late, or to a client that the leader has not seen. */
#include "tests/unit/bench/unit.h"

#include "net/cluster/id_blocks.h"
#include "net/sys/rand.h"

#define LIFE_MS     100u
#define SMALL_BYTES 777u

static struct id_blocks *blocks;
static uint64_t now_ms, leader_key;
static uint32_t closed_volume, leader_volume, orders;
static bool leader_admits_all;

static bool is_writable(void *, uint32_t volume_id, uint32_t server)
{
    assert_int_equal(server, 3);
    return volume_id != closed_volume;
}

/* Odd volumes share a disk, and so do even ones. */
static bool yields(void *, uint32_t volume_id, uint32_t older_volume_id, uint64_t file_bytes)
{
    return file_bytes == SMALL_BYTES && volume_id % 2 == older_volume_id % 2;
}

static int setup(void **)
{
    now_ms = 1000;
    leader_key = leader_volume = 1;
    closed_volume = orders = 0;
    leader_admits_all = false;
    return rand_init() | id_blocks_new(&(struct id_blocks_options){LIFE_MS, 1, is_writable, yields, NULL}, &blocks);
}

static int teardown(void **)
{
    id_blocks_free(blocks);
    return 0;
}

static struct id_terms terms_of(const char *collection, const char *client, uint64_t file_bytes)
{
    struct id_terms t;

    assert_true(id_terms_init(&t, (struct bytes[ID_TERMS]){[ID_COLLECTION] = bytes_str(collection), [ID_CLIENT] = bytes_str(client)},
                              file_bytes));
    return t;
}

static void grant(const struct id_order *order)
{
    id_order_settle(blocks, order, &(struct id_grant){{leader_volume, 7, leader_key}, order->count, leader_admits_all, 3}, now_ms);
    leader_key += order->count;
    orders++;
}

/* One request; the leader grants its order at once. */
static bool take(struct id_terms t, struct located_id *out)
{
    struct id_order order;
    bool is_taken = id_blocks_take(blocks, &t, now_ms, out, &order);

    if (order.count != 0)
        grant(&order);
    return is_taken;
}

static void warm_up(struct id_terms t)
{
    struct located_id id;

    for (int i = 0; i < 200; i++)
        take(t, &id);
    assert_true(take(t, &id));
}

/* Requests ids until one causes an order, which is returned unsettled. */
static struct id_order next_order(struct id_terms t)
{
    struct id_order order = {0};
    struct located_id id;

    for (int i = 0; i < 1000 && order.count == 0; i++)
        id_blocks_take(blocks, &t, now_ms, &id, &order);
    assert_int_not_equal(order.count, 0);
    return order;
}

static void test_steady_load(void **)
{
    enum { REQUESTS = 20000 };
    static bool used[2 * REQUESTS];
    uint32_t taken = 0, same_cookies = 0;
    struct located_id id, last = {0};

    for (uint32_t i = 0; i < REQUESTS; i++) {
        now_ms += i % 10 == 0;
        if (!take(terms_of("a", "", 0), &id))
            continue;
        assert_in_range(id.fid.key, 1, leader_key - 1);
        assert_false(used[id.fid.key]);
        used[id.fid.key] = true;
        same_cookies += id.fid.cookie == last.fid.cookie || id.fid.cookie == 7;
        last = id;
        taken++;
    }
    assert_in_range(taken, REQUESTS - 20, REQUESTS);
    assert_in_range(orders, 1, REQUESTS / 50);
    assert_in_range(leader_key, taken, taken + taken / 10);
    assert_in_range(same_cookies, 0, 2);
}

static void test_occasional_requests_order_nothing(void **)
{
    struct located_id id;

    for (int i = 0; i < 100; i++, now_ms += LIFE_MS / 4)
        assert_false(take(terms_of("a", "", 0), &id));
    assert_int_equal(orders, 0);
}

static void test_life_counts_from_the_request(void **)
{
    struct id_terms t = terms_of("a", "", 0);
    struct id_order order = next_order(t), unanswered;
    struct located_id id;

    now_ms += LIFE_MS - 1;
    grant(&order);
    assert_true(id_blocks_take(blocks, &t, now_ms, &id, &unanswered));
    assert_false(id_blocks_take(blocks, &t, now_ms + 1, &id, &unanswered));
}

static void test_other_terms_have_other_blocks(void **)
{
    struct id_terms t;
    struct located_id id;

    warm_up(terms_of("a", "", 1000));
    assert_true(take(terms_of("a", "", 2000), &id));
    assert_false(take(terms_of("b", "", 1000), &id));
    assert_false(take(terms_of("", "a", 1000), &id));
    assert_false(take(terms_of("a", "", 1 << 20), &id));
    assert_false(take(terms_of("a", "", 0), &id));
    assert_false(id_terms_init(&t, (struct bytes[ID_TERMS]){BYTES_LIT("a\0b")}, 0));
    static char long_name[ID_TERMS_BYTES_MAX];
    memset(long_name, 'x', sizeof long_name);
    assert_true(id_terms_init(&t, (struct bytes[ID_TERMS]){bytes_of(long_name, sizeof long_name - ID_TERMS)}, 0));
    assert_false(id_terms_init(&t, (struct bytes[ID_TERMS]){bytes_of(long_name, sizeof long_name - ID_TERMS + 1)}, 0));
}

static void test_clients_share_only_without_allowlist(void **)
{
    struct located_id id;

    warm_up(terms_of("a", "10.0.0.1", 0));
    assert_false(take(terms_of("a", "10.0.0.2", 0), &id));
    leader_admits_all = true;
    warm_up(terms_of("a", "10.0.0.1", 0));
    assert_true(take(terms_of("a", "10.0.0.2", 0), &id));
    leader_admits_all = false;
    warm_up(terms_of("a", "", 0)); /* a grant that checked no client says nothing about the allowlist */
    assert_true(take(terms_of("a", "10.0.0.2", 0), &id));
    struct id_order order = next_order(terms_of("a", "10.0.0.1", 0));
    grant(&order);
    assert_false(take(terms_of("a", "10.0.0.2", 0), &id));
}

static bool is_any(void *, uint32_t volume_id, uint64_t next_key)
{
    return volume_id != 0 && next_key != 0;
}

static void test_closed_and_discarded_blocks(void **)
{
    struct id_terms t = terms_of("a", "", 0);
    struct located_id id;

    warm_up(t);
    closed_volume = leader_volume++;
    assert_false(take(t, &id));
    assert_true(take(t, &id));
    assert_int_equal(id.fid.volume_id, leader_volume);
    assert_int_equal(id.server, 3);
    id_blocks_discard(blocks, is_any, NULL);
    assert_false(take(t, &id));
}

static void test_failure_pauses_orders(void **)
{
    struct id_terms t = terms_of("a", "", 0);
    struct id_order order = next_order(t);
    struct located_id id;

    id_order_settle(blocks, &order, NULL, now_ms);
    for (int i = 0; i < 100; i++)
        assert_false(take(t, &id));
    now_ms += LIFE_MS;
    warm_up(t);
}

/* The stock of an unsettled order is never replaced, however many others compete for the table. */
static void test_full_table(void **)
{
    struct id_order order = next_order(terms_of("a", "", 0));
    struct located_id id;
    char name[16];

    for (int i = 0; i < 4000; i++, now_ms += i % 1000 == 0 ? 2 * LIFE_MS : 0) {
        snprintf(name, sizeof name, "c%d", i);
        assert_false(take(terms_of(name, "", 0), &id));
    }
    grant(&order);
    warm_up(terms_of("b", "", 0));
}

/* Returns how often the volume changes in 2,000 ids, if each block has a volume that is `step` higher. */
static uint32_t changes_of_volume(uint64_t file_bytes, uint32_t step)
{
    struct id_terms t = terms_of("", "", file_bytes);
    struct located_id id;
    uint32_t changes = 0, last = 0;

    now_ms += 2 * LIFE_MS;
    for (int i = -2000; i < 2000; i++, now_ms += i % 10 == 0) {
        uint32_t before = orders;
        bool is_taken = take(t, &id);

        leader_volume += (orders - before) * step;
        if (i < 0)
            continue;
        assert_true(is_taken);
        changes += id.fid.volume_id != last;
        last = id.fid.volume_id;
    }
    return changes;
}

static void test_blocks_that_yield_are_used_in_order(void **)
{
    assert_in_range(changes_of_volume(SMALL_BYTES, 2), 2000 / ID_BLOCK_IDS_MAX, 20);
    assert_in_range(changes_of_volume(SMALL_BYTES, 1), 1000, 2000);
    assert_in_range(changes_of_volume(1 << 20, 2), 1900, 2000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_steady_load, setup, teardown),
        cmocka_unit_test_setup_teardown(test_occasional_requests_order_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_life_counts_from_the_request, setup, teardown),
        cmocka_unit_test_setup_teardown(test_other_terms_have_other_blocks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_clients_share_only_without_allowlist, setup, teardown),
        cmocka_unit_test_setup_teardown(test_closed_and_discarded_blocks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_failure_pauses_orders, setup, teardown),
        cmocka_unit_test_setup_teardown(test_blocks_that_yield_are_used_in_order, setup, teardown),
        cmocka_unit_test_setup_teardown(test_full_table, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
