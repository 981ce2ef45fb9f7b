/* Compares the topology's cached counts with recounts, and tests picking when there are too many candidates to examine. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "master/topology/volume_layout.h"
#include "needle/check.h"
#include "net/sys/rand.h"

#define LIMIT (1600ull << 20)
#define NODES (3 * LAYOUT_DISKS_SEEN)
#define SEED 12

static struct topology topology;
static struct data_node *nodes[NODES];
static const struct placement_filter anywhere;

static int setup(void **)
{
    assert_int_equal(topology_init(&topology, LIMIT), 0);
    for (unsigned i = 0; i < NODES; i++) {
        assert_int_equal(topology_node(&topology, &(struct addr){.host = "h", .port = (uint16_t)(i + 1)}, &nodes[i]), 0);
        topology_node_up(&topology, nodes[i]);
        snprintf(nodes[i]->data_center, sizeof nodes[i]->data_center, "d%u", i % 2);
        snprintf(nodes[i]->rack, sizeof nodes[i]->rack, "r%u", i % 3);
        snprintf(nodes[i]->id, sizeof nodes[i]->id, "n%u", i);
    }
    return 0;
}

static int teardown(void **)
{
    topology_release(&topology);
    return 0;
}

static struct volume_layout *report(uint32_t node, uint32_t id, uint64_t size)
{
    assert_int_equal(topology_report(&topology, nodes[node], &(struct volume_report){.id = id, .size_bytes = size}), 0);
    return topology_find(&topology, id)->layout;
}

/* ---- random changes ---- */

#define FEW_NODES 6u
#define FEW_VOLUMES 12u

static void change_something(void)
{
    struct data_node *n = nodes[rand_below(FEW_NODES)];
    struct volume_report r = {.id = 1 + rand_below(FEW_VOLUMES), .size_bytes = LIMIT / 32 * (20 + rand_below(13)),
                              .file_count = rand_below(100), .disk_id = rand_below(3), .digest = rand_u32()};
    struct topo_volume *v = topology_find(&topology, r.id);
    const struct replica *had = v != NULL ? topo_volume_replica(v, n) : NULL;
    uint32_t what = rand_below(20);

    r.placement.same_rack = (uint8_t)((r.id + (rand_below(10) == 0)) % 3);
    if (!n->up) {
        topology_node_up(&topology, n);
    } else if (what == 0) {
        topology_node_down(&topology, n);
    } else if (what == 1) {
        topology_decay(n);
    } else if (what == 2 && had != NULL) {
        struct replica now = *had;

        now.read_only = !now.read_only;
        now.size_bytes /= 2;
        topology_amend(&topology, v, &now);
    } else if (what < 10) {
        topology_forget(&topology, n, r.id);
    } else {
        topology_report(&topology, n, &r);
    }
}

static void recount_nodes(void)
{
    uint32_t down = 0;

    for (uint32_t i = 0; i < FEW_NODES; i++) {
        uint32_t digest = 0;
        struct volume_due *d;

        for (uint32_t k = 0; k < nodes[i]->volume_count; k++)
            digest += topo_volume_replica(nodes[i]->volumes[k], nodes[i])->digest;
        assert_int_equal(nodes[i]->digest, digest);
        LIST_FOREACH(d, &nodes[i]->dues, entry)
            assert_ptr_equal(d->volume->replicas[0].node, nodes[i]);
        down += !nodes[i]->up;
    }
    assert_int_equal(topology.nodes_up, NODES - down);
    assert_int_equal(topology.nodes_away, down);
}

static bool serves(const struct topo_volume *v, const struct placement_filter *f)
{
    bool there = false;

    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        there |= placement_filter_match(f, v->replicas[i].node);
    return there && volume_layout_why_not(&topology, v) == NULL;
}

static int recount_layout(struct volume_layout *l, void *filter)
{
    const struct topo_volume *picked = volume_layout_pick(l, filter, 1, 1, 1);
    uint64_t bytes = 0, replicas = 0, nearly_full = 0;
    bool any = false;

    for (uint32_t id = 1; id <= FEW_VOLUMES; id++) {
        const struct topo_volume *v = topology_find(&topology, id);

        if (v == NULL || v->layout != l)
            continue;
        any |= serves(v, filter);
        nearly_full += serves(v, &anywhere) && topo_volume_size(v) > LIMIT / 10 * 9;
        for (uint32_t i = 0; i < v->replica_count; i++, replicas++) {
            const struct replica *r = &v->replicas[i];

            bytes += r->size_bytes;
            assert_int_equal(r->disk_entry != NULL, serves(v, &anywhere) && i < topo_volume_named(v));
            assert_true(r->disk_entry == NULL ||
                        (r->disk_entry->volumes[r->entry_pos] == v && r->disk_entry->disk_id == r->disk_id));
        }
    }
    assert_int_equal(l->usage.disk_bytes, bytes);
    assert_int_equal(l->usage.replicas, replicas);
    assert_int_equal(l->usage.volumes, l->volume_count);
    assert_int_equal(l->nearly_full_count, nearly_full);
    assert_int_equal(volume_layout_reaches(l, filter), any);
    assert_true(picked != NULL ? serves(picked, filter) : !any);
    return 0;
}

static void sums_and_lanes_agree_with_a_recount(void **)
{
    static const char *const centers[] = {"", "", "d0", "d1"}, *const racks[] = {"", "", "r0", "r2"};
    static const char *const servers[] = {"", "", "h:3", "n5"};

    for (int i = 0; i < 10000; i++) {
        struct placement_filter f = {bytes_str(centers[rand_below(4)]), bytes_str(racks[rand_below(4)]),
                                     bytes_str(servers[rand_below(4)]), COLLECTION_USER};

        change_something();
        recount_nodes();
        volume_layout_each(&topology, recount_layout, &f);
    }
}

/* ---- many volumes ---- */

#define MANY (NODES * 3 * LAYOUT_VOLUMES_SEEN)

static struct volume_layout *report_many(uint64_t size)
{
    for (uint32_t id = 1; id < MANY; id++)
        report(id % NODES, id, size);
    return report(0, MANY, size);
}

static void the_one_volume_with_room_is_found(void **)
{
    struct volume_layout *l = report_many(LIMIT - 1);

    assert_null(volume_layout_pick_roomy(l, &anywhere, 1, 1, 1));
    assert_true(volume_layout_crowded(l, &anywhere));
    report(777 % NODES, 777, 8); /* vacuumed */
    assert_false(volume_layout_crowded(l, &anywhere));
    assert_ptr_equal(volume_layout_pick_roomy(l, &anywhere, 1, 1, 1), topology_find(&topology, 777));
    /* A lot that fits nowhere but into the volume that was made for it. */
    report_many(LIMIT / 16 * 15 - 100);
    assert_null(volume_layout_pick_roomy(l, &anywhere, 1000, 1, 1));
    report(5, MANY + 1, 8);
    for (uint64_t now_ms = 1; now_ms < 100; now_ms++)
        assert_ptr_equal(volume_layout_pick_roomy(l, &anywhere, 1000, 1, now_ms), topology_find(&topology, MANY + 1));
}

static void places_that_are_asked_for_in_turn_each_spread_their_ids(void **)
{
    const struct placement_filter filters[] = {
        anywhere, {.data_center = BYTES_LIT("d0")}, {.rack = BYTES_LIT("r0")},
        {.data_center = BYTES_LIT("d0"), .rack = BYTES_LIT("r0")}};
    static const uint32_t each[] = {1, 2, 3, 6};
    uint32_t got[ARRAY_LEN(filters)][NODES] = {{0}};
    struct volume_layout *l = report_many(8);

    for (uint32_t i = 0; i < NODES; i++)
        for (size_t f = 0; f < ARRAY_LEN(filters); f++)
            got[f][volume_layout_pick(l, &filters[f], 1, 1, 1)->id % NODES]++;
    for (uint32_t i = 0; i < NODES; i++)
        for (size_t f = 0; f < ARRAY_LEN(filters); f++)
            assert_int_equal(got[f][i], placement_filter_match(&filters[f], nodes[i]) ? each[f] : 0);
}

static void mark(struct topo_volume *v, void *)
{
    v->version = 1;
}

static void a_scan_misses_nothing_while_the_table_grows(void **)
{
    uint32_t cursor = 0;

    for (uint32_t i = 1; i <= MANY; i++)
        report(0, i * 7, 8);
    assert_true(topology_scan(&topology, &cursor, mark, NULL));
    for (uint32_t i = 1; i <= MANY; i++)
        report(1, i * 7 + 1, 8);
    while (topology_scan(&topology, &cursor, mark, NULL))
        continue;
    for (uint32_t i = 1; i <= MANY; i++)
        assert_int_equal(topology_find(&topology, i * 7)->version, 1);
}

static void a_spare_replica_that_has_become_the_newest_is_asked_for(void **)
{
    report(0, 1, 500);
    report(1, 1, 400);
    report(2, 1, 300);
    assert_false(nodes[1]->wants_list);
    topology_forget(&topology, nodes[0], 1);
    assert_true(nodes[1]->wants_list);
    report(1, 1, 400);
    assert_true(topo_volume_names(topology_find(&topology, 1), nodes[1]));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(sums_and_lanes_agree_with_a_recount, setup, teardown),
        cmocka_unit_test_setup_teardown(the_one_volume_with_room_is_found, setup, teardown),
        cmocka_unit_test_setup_teardown(places_that_are_asked_for_in_turn_each_spread_their_ids, setup, teardown),
        cmocka_unit_test_setup_teardown(a_scan_misses_nothing_while_the_table_grows, setup, teardown),
        cmocka_unit_test_setup_teardown(a_spare_replica_that_has_become_the_newest_is_asked_for, setup, teardown),
    };

    if (rand_init() != 0)
        return 1;
    rand_seed_for_tests(SEED);
    printf("seed %d\n", SEED);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
