/* The shares of the writes that servers get, for many sizes of cluster, and the verdicts on slow servers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "master/assign/spread.h"
#include "master/sets/slow_servers.h"
#include "needle/check.h"
#include "net/sys/rand.h"

#define NODES_MAX 16u
#define NOW_MS    1000000u

static const struct placement_filter anywhere;
static struct topology topology;
static struct grower grower = {.topology = &topology};
static struct volume_layout *layout;
static struct data_node *nodes[NODES_MAX];
static uint32_t node_count;

static void add_nodes(uint32_t count, uint64_t slots)
{
    for (uint32_t i = 0; i < count; i++) {
        struct addr a = {.port = 1, .grpc_port = 2};
        struct data_node *n;

        snprintf(a.host, sizeof a.host, "h%u", node_count);
        assert_int_equal(topology_node(&topology, &a, &n), 0);
        topology_node_up(&topology, n);
        n->reachable = true;
        n->max_volumes = slots;
        snprintf(n->id, sizeof n->id, "%s", n->url);
        nodes[node_count++] = n;
    }
}

/* Begins a cluster with three replicas. */
static void begin(uint32_t count, uint64_t slots)
{
    struct replica_placement three = {.same_rack = 2};

    if (layout != NULL)
        topology_release(&topology);
    assert_int_equal(topology_init(&topology, 1u << 30), 0);
    assert_int_equal(volume_layout_get(&topology, BYTES_LIT("c"), three, (struct ttl){0}, DISK_TYPE_HDD, &layout), 0);
    node_count = 0;
    add_nodes(count, slots);
}

static void create_volume(const struct placement_filter *where)
{
    struct volume_report r = {
        .id = layout->volume_count + 1, .collection = BYTES_LIT("c"), .placement = layout->placement, .version = 3};
    struct data_node *chosen[GROWTH_REPLICAS_MAX];
    uint32_t count;
    char why[256];

    for (uint32_t i = 0; i < node_count; i++)
        nodes[i]->load = 0;
    volume_layout_add_loads(layout);
    assert_int_equal(volume_growth_place(&grower, r.placement, DISK_TYPE_HDD, where, chosen, &count, why, sizeof why), 0);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(topology_report(&topology, chosen[i], &r), 0);
}

static void grow(bool is_heavy)
{
    while (layout->writable_count < volume_growth_spread(&grower, layout))
        create_volume(&anywhere);
    for (;;) {
        struct placement_filter where = {0};

        spread_survey(layout, NOW_MS);
        if (!spread_wants_volume(&grower, layout, is_heavy ? SPREAD_HEAVY : SPREAD_LIGHT, &where))
            return;
        assert_true(layout->volume_count < 2 * node_count);
        create_volume(&where);
    }
}

struct writes {
    uint32_t at[NODES_MAX], total;
};

static void count_write(struct writes *w, struct topo_volume *v)
{
    assert_non_null(v);
    for (uint32_t i = 0; i < node_count; i++)
        w->at[i] += topo_volume_replica(v, nodes[i]) != NULL;
    w->total += v->replica_count;
}

static struct topo_volume *pick_at(uint64_t ms, uint64_t count, uint64_t each_bytes)
{
    return volume_layout_pick(layout, &anywhere, count, each_bytes, NOW_MS + ms);
}

static struct writes write_blobs(void)
{
    struct writes w = {0};

    for (uint32_t i = 0; i < 2000; i++)
        count_write(&w, pick_at(10 * i, 1, LAYOUT_SMALL_BYTES + 1));
    return w;
}

/* Makes the layout busy, and ends a turn with its bytes. */
static void make_busy(void)
{
    pick_at(0, LAYOUT_BUSY_IDS, 1);
    pick_at(0, WRITE_TURN_BYTES / WRITE_TURN_LEAST_BYTES, 1);
}

/* Assigns ids for small files in blocks of that count, for 400 turns of 128 ids.  No disk may get two volumes in one turn. */
static struct writes write_small_blobs(uint32_t count)
{
    struct writes w = {0};

    make_busy();
    for (uint32_t turn = 0; turn < 400; turn++) {
        uint32_t volume_at[NODES_MAX] = {0};

        for (uint32_t i = 0; i < 128; i += count) {
            struct topo_volume *v = pick_at(turn * WRITE_TURN_MS + i * WRITE_TURN_MS / 128, count, 100);

            count_write(&w, v);
            for (uint32_t k = 0; k < node_count; k++) {
                if (topo_volume_replica(v, nodes[k]) == NULL)
                    continue;
                assert_true(volume_at[k] == 0 || volume_at[k] == v->id);
                volume_at[k] = v->id;
            }
        }
    }
    return w;
}

static struct writes write_stripe(void)
{
    uint32_t width = spread_plan_stripe(layout, NULL, false, NOW_MS).width;
    struct stripe_volumes stripe = {0};
    struct writes w = {0};

    while (stripe.count < width) {
        struct topo_volume *v = volume_layout_pick_for_stripe(layout, &anywhere, &stripe, 1, 0, NOW_MS);

        count_write(&w, v);
        stripe_volumes_add(&stripe, v->id);
        assert_non_null(volume_layout_pick(layout, &anywhere, 1, 0, NOW_MS)); /* of another client */
    }
    return w;
}

/* Each server has so many percent of the share that its slots call for. */
static void assert_shares(struct writes w, uint64_t least, uint64_t most)
{
    uint64_t slots = 0;

    for (uint32_t i = 0; i < node_count; i++)
        slots += nodes[i]->max_volumes;
    for (uint32_t i = 0; i < node_count; i++)
        assert_in_range(100 * slots * w.at[i] / (w.total * nodes[i]->max_volumes), least, most);
}

static void any_number_of_servers_shares_the_writes(void **)
{
    for (uint32_t count = 4; count <= 13; count++) {
        begin(count, 100);
        grow(true);
        assert_shares(write_blobs(), 90, 110);
        assert_shares(write_stripe(), 30, 150);
    }
}

static void small_writes_use_one_volume_of_a_disk_at_a_time_and_all_servers_evenly(void **)
{
    for (uint32_t count = 3; count <= 13; count++) {
        for (uint32_t block = 1; block <= 32; block *= 32) {
            begin(count, 100);
            grow(true);
            assert_shares(write_small_blobs(block), 90, 110);
        }
    }
    begin(3, 200);
    add_nodes(2, 100);
    grow(true);
    assert_shares(write_small_blobs(1), 75, 125);
    begin(4, 400);
    add_nodes(4, 200);
    add_nodes(4, 100);
    grow(true);
    assert_shares(write_small_blobs(1), 50, 150);
}

/* How many volumes get so many ids within one millisecond. */
static int volumes_at_once(uint64_t ms, uint32_t ids, uint64_t each_bytes)
{
    uint64_t picked = 0;

    while (ids-- > 0)
        picked |= UINT64_C(1) << pick_at(ms, 1, each_bytes)->id;
    return __builtin_popcountll(picked);
}

static void disjoint_sets_take_small_writes_side_by_side(void **)
{
    for (uint32_t sets = 2; sets <= 4; sets++) {
        begin(3 * sets, 100);
        grow(false);
        assert_false(layout->survey.has_overlap);
        make_busy();
        for (uint32_t turn = 1; turn <= 40; turn++) {
            int volumes = volumes_at_once(turn * WRITE_TURN_MS, 2 * sets * LAYOUT_TOGETHER_IDS, 100);

            if (turn > 20) /* until then the others catch up with the set that had a whole turn */
                assert_int_equal(volumes, sets);
        }
    }
}

static void a_turn_ends_with_its_time_its_bytes_or_its_volume(void **)
{
    begin(5, 100);
    grow(true);
    assert_true(volumes_at_once(0, LAYOUT_BUSY_IDS / 2, 100) > 1); /* the layout is not busy yet */
    make_busy();
    assert_int_equal(volumes_at_once(0, WRITE_TURN_BYTES / WRITE_TURN_LEAST_BYTES, 100), 1);
    assert_int_equal(volumes_at_once(0, WRITE_TURN_BYTES / LAYOUT_SMALL_BYTES + 1, LAYOUT_SMALL_BYTES), 2);
    struct topo_volume *v = pick_at(WRITE_TURN_MS - 1, 1, 100);

    assert_ptr_equal(pick_at(0, 1, 100), v);
    assert_true(volumes_at_once(WRITE_TURN_MS - 1, 5, LAYOUT_SMALL_BYTES + 1) > 1);
    assert_ptr_equal(pick_at(WRITE_TURN_MS - 1, 1, 100), v);
    assert_ptr_not_equal(pick_at(WRITE_TURN_MS, 1, 100), v);

    struct data_node *slow = pick_at(WRITE_TURN_MS, 1, 100)->replicas[0].node;

    slow->is_slow = true;
    topology.nodes_slow = 1;
    assert_null(topo_volume_replica(pick_at(WRITE_TURN_MS, 1, 100), slow));
    v = pick_at(2 * WRITE_TURN_MS, 1, 100);
    volume_layout_remove(layout, v);
    assert_ptr_not_equal(pick_at(2 * WRITE_TURN_MS, 1, 100), v);
}

static void volumes_on_the_same_disks_take_small_writes_one_after_the_other(void **)
{
    begin(3, 100);
    grow(true);
    assert_true(layout->volume_count > 1);
    make_busy();
    for (uint32_t turn = 0; turn < 10; turn++)
        assert_int_equal(pick_at(turn * WRITE_TURN_MS, 1, 100)->id, 1);
    assert_int_equal(pick_at(10 * WRITE_TURN_MS, (1u << 30) / LAYOUT_SMALL_BYTES, LAYOUT_SMALL_BYTES)->id, 1);
    assert_int_equal(pick_at(10 * WRITE_TURN_MS, 1, 100)->id, 2);
}

static void added_servers_get_their_share(void **)
{
    for (uint32_t before = 3; before <= 6; before++) {
        for (uint32_t added = 1; added <= 9; added++) {
            begin(before, 100);
            grow(true);
            add_nodes(added, 100);
            grow(true);
            assert_shares(write_blobs(), 70, 135);
        }
    }
}

static void unequal_servers_fill_evenly(void **)
{
    begin(3, 200);
    add_nodes(2, 100);
    grow(true);
    assert_shares(write_blobs(), 75, 125);
    assert_shares(write_stripe(), 60, 140);
    begin(4, 400);
    add_nodes(4, 200);
    add_nodes(4, 100);
    grow(true);
    assert_shares(write_blobs(), 50, 150);
    assert_true(spread_plan_stripe(layout, nodes[0], true, NOW_MS).is_local);
    assert_false(spread_plan_stripe(layout, nodes[11], true, NOW_MS).is_local);
}

static uint32_t volumes_in_rack(const char *rack)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < node_count; i++)
        if (strcmp(nodes[i]->rack, rack) == 0)
            count += nodes[i]->volume_count;
    return count;
}

/* A volume without it would leave a part of its room unusable. */
static void a_rack_with_half_of_the_room_gets_every_volume(void **)
{
    const struct replica_placement two_racks = {.other_racks = 1};

    for (uint32_t half = 2; half <= 8; half++) {
        begin(2 * half, 100);
        assert_int_equal(volume_layout_get(&topology, BYTES_LIT("c"), two_racks, (struct ttl){0}, DISK_TYPE_HDD, &layout), 0);
        for (uint32_t i = 0; i < node_count; i++)
            snprintf(nodes[i]->rack, sizeof nodes[i]->rack, "r%u", i < half ? 0 : 1 + i % 2);
        grow(true);
        assert_int_equal(volumes_in_rack("r0"), layout->volume_count);
        assert_shares(write_blobs(), 70, 135);
    }
}

static void small_servers_get_writes_beside_one_that_gets_all(void **)
{
    begin(1, 300);
    add_nodes(6, 100);
    grow(true);
    assert_int_equal(nodes[0]->volume_count, layout->volume_count);
    assert_shares(write_blobs(), 75, 125);
}

static void three_servers_get_no_further_volume(void **)
{
    begin(2, 100);
    add_nodes(1, 300);
    grow(true);
    assert_int_equal(layout->volume_count, 2);
    assert_int_equal(spread_plan_stripe(layout, nodes[0], false, NOW_MS).width, 0);
}

static void a_second_volume_on_the_same_disks_does_not_widen_the_stripe(void **)
{
    struct replica_placement two = {.same_rack = 1};

    begin(3, 100);
    assert_int_equal(volume_layout_get(&topology, BYTES_LIT("c"), two, (struct ttl){0}, DISK_TYPE_HDD, &layout), 0);
    grow(true);
    while (layout->volume_count < 6) {
        create_volume(&anywhere);
        spread_survey(layout, NOW_MS);
        struct writes w = write_stripe();

        for (uint32_t i = 0; i < node_count; i++)
            assert_int_equal(w.at[i], 2);
    }
}

static void a_light_load_gets_one_volume_for_each_disk(void **)
{
    begin(5, 100);
    grow(false);
    assert_int_equal(layout->volume_count, 2);
}

static void the_last_slots_are_kept(void **)
{
    begin(5, 2);
    grow(true);
    assert_int_equal(layout->volume_count, 2);
}

static void a_server_that_fits_no_placement_causes_no_growth(void **)
{
    begin(4, 100);
    snprintf(nodes[3]->rack, sizeof nodes[3]->rack, "alone");
    grow(true);
    assert_int_equal(layout->volume_count, 2);
}

static void streams_stay_on_their_nodes_only_if_most_have_one(void **)
{
    begin(12, 100);
    grow(true);
    for (uint32_t i = 0; i < 12; i++) {
        assert_int_equal(spread_plan_stripe(layout, nodes[i], false, NOW_MS).is_local, i >= 8);
        spread_survey(layout, NOW_MS);
    }
    spread_survey(layout, NOW_MS + 60000);
    assert_int_equal(spread_plan_stripe(layout, nodes[0], false, NOW_MS + 60000).width, 4);
    assert_true(spread_plan_stripe(layout, nodes[0], true, NOW_MS + 60000).is_local);
}

static void the_peers_of_a_slow_server_keep_their_writes(void **)
{
    begin(9, 100);
    grow(true);
    uint32_t version = spread_plan_stripe(layout, NULL, false, NOW_MS).version;

    nodes[8]->is_slow = true;
    topology.nodes_slow = 1;
    grow(true);
    assert_int_not_equal(spread_plan_stripe(layout, NULL, false, NOW_MS).version, version);
    assert_int_equal(write_blobs().at[8], 0);
    assert_int_equal(write_stripe().at[8], 0);
    node_count = 8;
    assert_shares(write_blobs(), 70, 130);
}

static void the_kept_slots_serve_to_avoid_a_slow_server(void **)
{
    begin(3, 4);
    create_volume(&anywhere);
    create_volume(&anywhere);
    add_nodes(1, 4);
    grow(true);
    assert_int_equal(layout->volume_count, 2);
    nodes[0]->is_slow = true;
    topology.nodes_slow = 1;
    grow(true);
    assert_int_equal(layout->volume_count, 3);
    assert_int_equal(write_blobs().at[0], 0);
}

/* ---- slow servers ---- */

/* Once a second, each of three servers writes to both others.  Returns the time at the end. */
static uint64_t exchange(struct server_speed s[3], uint32_t with_first_ms, uint32_t other_ms, uint64_t now_ms, uint32_t seconds)
{
    for (; seconds > 0; seconds--, now_ms += 1000)
        for (uint32_t from = 0; from < 3; from++)
            for (uint32_t to = 0; to < 3; to++)
                if (from != to)
                    server_speed_note(&s[from], &s[to], from == 0 || to == 0 ? with_first_ms : other_ms, now_ms);
    return now_ms;
}

static void only_a_lasting_difference_makes_a_server_slow(void **)
{
    static const struct {
        uint32_t with_first_ms, other_ms, seconds;
        bool is_slow;
    } rows[] = {{2000, 20, 12, true}, {2000, 20, 5, false}, {2000, 1000, 60, false}, {90, 1, 60, false}};

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct server_speed s[3] = {0};
        uint64_t now_ms = exchange(s, 10, 10, NOW_MS, 3);

        now_ms = exchange(s, rows[i].with_first_ms, rows[i].other_ms, now_ms, rows[i].seconds);
        assert_int_equal(server_speed_is_avoided(&s[0], now_ms), rows[i].is_slow);
        assert_false(server_speed_is_slow(&s[1], now_ms));
        assert_false(server_speed_is_slow(&s[2], now_ms));
    }
}

static void a_slow_server_is_tried_again(void **)
{
    struct server_speed s[3] = {0};
    uint64_t now_ms = exchange(s, 2000, 20, NOW_MS, 12) + 60000;

    assert_false(server_speed_is_avoided(&s[0], now_ms));
    assert_true(server_speed_is_slow(&s[0], now_ms));
    now_ms = exchange(s, 2000, 20, now_ms, 2);
    assert_true(server_speed_is_avoided(&s[0], now_ms));
    now_ms = exchange(s, 20, 20, now_ms, 1);
    assert_false(server_speed_is_slow(&s[0], now_ms));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_number_of_servers_shares_the_writes),
        cmocka_unit_test(small_writes_use_one_volume_of_a_disk_at_a_time_and_all_servers_evenly),
        cmocka_unit_test(disjoint_sets_take_small_writes_side_by_side),
        cmocka_unit_test(a_turn_ends_with_its_time_its_bytes_or_its_volume),
        cmocka_unit_test(volumes_on_the_same_disks_take_small_writes_one_after_the_other),
        cmocka_unit_test(added_servers_get_their_share),
        cmocka_unit_test(unequal_servers_fill_evenly),
        cmocka_unit_test(a_rack_with_half_of_the_room_gets_every_volume),
        cmocka_unit_test(small_servers_get_writes_beside_one_that_gets_all),
        cmocka_unit_test(three_servers_get_no_further_volume),
        cmocka_unit_test(a_second_volume_on_the_same_disks_does_not_widen_the_stripe),
        cmocka_unit_test(a_light_load_gets_one_volume_for_each_disk),
        cmocka_unit_test(the_last_slots_are_kept),
        cmocka_unit_test(the_kept_slots_serve_to_avoid_a_slow_server),
        cmocka_unit_test(a_server_that_fits_no_placement_causes_no_growth),
        cmocka_unit_test(streams_stay_on_their_nodes_only_if_most_have_one),
        cmocka_unit_test(the_peers_of_a_slow_server_keep_their_writes),
        cmocka_unit_test(only_a_lasting_difference_makes_a_server_slow),
        cmocka_unit_test(a_slow_server_is_tried_again),
    };

    if (rand_init() != 0 || loop_new("test", &grower.loop) != 0)
        return 1;
    rand_seed_for_tests(42);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);

    topology_release(&topology);
    loop_free(grower.loop);
    return failed;
}
