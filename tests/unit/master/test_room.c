/* Tests the room of placements on unequal servers, and what a copy needs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "master/topology/room.h"
#include "needle/check.h"

#define SERVERS_MAX   9u
#define TOTAL_BYTES   10000u
#define RESERVE_BYTES 800u
#define SSD           1u

static struct data_node nodes[SERVERS_MAX], *node_array[SERVERS_MAX + TOPOLOGY_NODES_AHEAD + 1];
static struct disk_report disks[SERVERS_MAX][2];
static struct topology topology;
static struct room_query query;

/* Each word is a server: its data center, its rack and its room, as in "Aa100". */
static void set_cluster(const char *words)
{
    memset(node_array, 0, sizeof node_array);
    topology = (struct topology){.node_array = node_array, .size_limit_bytes = TOTAL_BYTES};
    query = (struct room_query){.disk_type = DISK_TYPE_ANY};
    for (uint32_t i = 0; *words != '\0'; i++) {
        char *end;

        nodes[i] = (struct data_node){.up = true, .disks = disks[i], .disk_count = 1, .max_volumes = 8};
        nodes[i].data_center[0] = words[0];
        nodes[i].rack[0] = words[1];
        disks[i][0] = (struct disk_report){.total_bytes = TOTAL_BYTES, .reserve_bytes = RESERVE_BYTES};
        disks[i][0].capacity_bytes = TOTAL_BYTES;
        disks[i][0].free_bytes = RESERVE_BYTES + strtoull(words + 2, &end, 10);
        node_array[topology.node_count++] = &nodes[i];
        words = end + (*end == ' ');
    }
}

static struct collection_room room_for(const char *xyz)
{
    query.placement = (struct replica_placement){(uint8_t)(xyz[0] - '0'), (uint8_t)(xyz[1] - '0'), (uint8_t)(xyz[2] - '0')};
    return room_of_placement(&topology, &query);
}

static void each_replica_needs_its_own_domain(void **)
{
    static const struct {
        const char *replication, *cluster;
        uint64_t room_bytes;
    } cases[] = {
        {"000", "Aa100 Bb900", 1000},
        {"001", "Aa100 Aa900", 100},
        {"001", "Aa100 Aa900 Aa100", 200},
        {"001", "Aa100 Aa100 Aa100", 150},
        {"001", "Aa100 Ab50 Aa100 Ab70", 150},
        {"001", "Aa100 Aa100 Ba900", 100},
        {"002", "Aa100 Aa100 Aa100 Ab900 Ab900", 100},
        {"010", "Aa900 Aa900 Ab100", 100},
        {"020", "Aa50 Aa50 Ab900 Ac900 Bd900", 100},
        {"100", "Aa900 Ab900 Ba100 Ca30", 130},
        {"011", "Aa300 Aa300 Ab300 Ab300", 400},
        {"011", "Aa100 Aa900 Ab900", 100},
        {"011", "Aa900 Aa900 Ab100 Ab100", 200},
        {"011", "Aa100 Aa900 Ab100 Ab900", 200},
        {"110", "Aa900 Ab100 Ba900", 100},
        {"111", "Aa900 Aa900 Ab900 Ba40 Ca40", 80},
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        set_cluster(cases[i].cluster);
        uint64_t bytes = room_for(cases[i].replication).room_bytes;

        if (bytes != cases[i].room_bytes)
            fail_msg("%s on %s: %u", cases[i].replication, cases[i].cluster, (unsigned)bytes);
    }
}

static void free_and_reclaimable_space_differ(void **)
{
    set_cluster("Aa100");
    disks[0][0].trash_bytes = 20;
    disks[0][0].garbage_bytes = 3;
    disks[0][0].quarantine_bytes = 1000;
    disks[0][0].redundant_bytes = 400;
    assert_int_equal(room_for("000").free_bytes, 100);
    assert_int_equal(room_for("000").room_bytes, 120);
    assert_int_equal(room_for("000").usable_bytes, 523);
    assert_int_equal(room_for("000").capacity_bytes, TOTAL_BYTES - RESERVE_BYTES);
    disks[0][0].state = DISK_REPORT_FULL;
    assert_int_equal(room_for("000").room_bytes, 0);
    assert_int_equal(room_for("000").usable_bytes, 403);
    assert_int_equal(room_for("000").cleaning_bytes, 600);
}

static void a_shared_device_counts_once_for_each_type(void **)
{
    set_cluster("Aa100 Aa900");
    disks[0][1] = disks[0][0];
    disks[0][1].number = 1;
    disks[0][1].disk_type = SSD;
    nodes[0].disk_count = 2;
    assert_int_equal(room_for("000").room_bytes, 1000);
    query.disk_type = SSD;
    assert_int_equal(room_for("000").room_bytes, 100);
    disks[0][1].draining = true;
    assert_int_equal(room_for("000").smallest_disk_bytes, 0);
}

static void slots_limit_what_is_usable(void **)
{
    set_cluster("Aa900");
    topology.size_limit_bytes = 10;
    nodes[0].volume_count = 2;
    nodes[0].stored_bytes = 20; /* with holes */
    nodes[0].weight_bytes = 15;
    assert_int_equal(room_for("000").usable_bytes, 65);
    assert_int_equal(room_for("000").room_bytes, 900);
}

static void gateways_cannot_use_the_last_megabyte_of_a_server(void **)
{
    const uint64_t mib = 1u << 20;

    set_cluster("Aa0 Aa0");
    topology.size_limit_bytes = 64 * mib;
    for (uint32_t i = 0; i < 2; i++) {
        nodes[i].keeps_sets = true;
        disks[i][0] = (struct disk_report){.total_bytes = 64 * mib, .reserve_bytes = 8 * mib, .free_bytes = 11 * mib};
        disks[i][0].capacity_bytes = 64 * mib;
    }
    assert_int_equal(room_for("000").usable_bytes, 6 * mib);
    query.role = COLLECTION_S3;
    assert_int_equal(room_for("000").usable_bytes, 4 * mib);
    assert_int_equal(room_for("000").room_bytes, 6 * mib);
}

static void degraded_writes_count_only_when_no_others_fit(void **)
{
    set_cluster("Aa0 Aa500 Aa700 Ab900 Ab900");
    assert_int_equal(room_for("002").room_bytes, 0);
    query.min_replicas = MIN_REPLICAS_MAJORITY;
    assert_int_equal(room_for("002").room_bytes, 500);
    disks[0][0].free_bytes += 10;
    assert_int_equal(room_for("002").room_bytes, 10);
}

static void an_outage_is_no_lack_of_space(void **)
{
    set_cluster("Aa100 Aa500");
    nodes[0].up = false;
    nodes[0].away = true;
    assert_int_equal(room_for("001").room_bytes, 100);
    query.heard_since_ms = 1;
    assert_int_equal(room_for("001").room_bytes, 500);
}

static void absurd_reports_are_bounded(void **)
{
    set_cluster("Aa0 Aa0 Aa0");
    for (uint32_t i = 0; i < 3; i++)
        disks[i][0].total_bytes = disks[i][0].capacity_bytes = disks[i][0].free_bytes = UINT64_MAX >> i;
    assert_in_range(room_for("001").room_bytes, 1, INT64_MAX);
}

static void a_copy_leaves_the_clients_share(void **)
{
    set_cluster("Aa0");
    assert_int_equal((int)room_needed_bytes(disks[0], (struct room_claim){.bytes = 80}), 90);
    assert_int_equal((int)room_needed_bytes(disks[0], (struct room_claim){.bytes = 8000}), 8287);
    assert_int_equal((int)room_needed_bytes(disks[0], (struct room_claim){80, 0.25, false}), 80 + 2300);
    assert_int_equal((int)room_needed_bytes(disks[0], (struct room_claim){80, 0.5, true}), 80 + 4375 + 450);
}

static void the_files_of_other_programs_are_no_capacity(void **)
{
    set_cluster("Aa2000 Aa500");
    disks[0][0].capacity_bytes = RESERVE_BYTES + 4000;
    assert_int_equal(room_for("001").capacity_bytes, 4000);
    assert_int_equal((int)room_needed_bytes(disks[0], (struct room_claim){80, 0.25, false}), 80 + 1000);
    disks[0][0].capacity_bytes = disks[0][0].free_bytes = 0; /* it is full, and not missing */
    assert_int_equal(room_for("001").room_bytes, 0);
    assert_int_not_equal(room_for("001").smallest_disk_bytes, 0);
}

static void quotas_on_one_device_add_up(void **)
{
    set_cluster("Aa100");
    disks[0][1] = disks[0][0];
    disks[0][1].number = disks[0][1].space = 1;
    nodes[0].disk_count = 2;
    assert_int_equal(room_for("000").room_bytes, 200);
}

static void automatic_slots_last_as_long_as_the_room(void **)
{
    set_cluster("Aa900");
    disks[0][0].free_slots = 8;
    assert_int_equal(data_node_trial_slots(&nodes[0], DISK_TYPE_ANY, 0), 8);
    disks[0][0].slot_renewal_bytes = 500;
    disks[0][0].renewed_slots = 100;
    disks[0][0].assured_slots = 16;
    assert_int_equal(data_node_trial_slots(&nodes[0], DISK_TYPE_ANY, 499), 100);
    assert_int_equal(data_node_trial_slots(&nodes[0], DISK_TYPE_ANY, 500), 16);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_replica_needs_its_own_domain),
        cmocka_unit_test(free_and_reclaimable_space_differ),
        cmocka_unit_test(a_shared_device_counts_once_for_each_type),
        cmocka_unit_test(slots_limit_what_is_usable),
        cmocka_unit_test(gateways_cannot_use_the_last_megabyte_of_a_server),
        cmocka_unit_test(degraded_writes_count_only_when_no_others_fit),
        cmocka_unit_test(an_outage_is_no_lack_of_space),
        cmocka_unit_test(absurd_reports_are_bounded),
        cmocka_unit_test(a_copy_leaves_the_clients_share),
        cmocka_unit_test(the_files_of_other_programs_are_no_capacity),
        cmocka_unit_test(quotas_on_one_device_add_up),
        cmocka_unit_test(automatic_slots_last_as_long_as_the_room),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
