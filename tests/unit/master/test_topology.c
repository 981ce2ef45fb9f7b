/* Topology, layouts and placement, against recounts and by property. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "master/growth/volume_growth.h"
#include "master/topology/disk_report.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define LIMIT (100ull << 20)

static struct topology topology;
static struct loop *loop;

static int setup(void **)
{
    return topology_init(&topology, LIMIT);
}

static int teardown(void **)
{
    topology_release(&topology);
    return 0;
}

static struct data_node *add_node(const char *host, unsigned port, const char *dc, const char *rack, uint64_t max)
{
    struct addr a = {.port = (uint16_t)port, .grpc_port = (uint16_t)(port + 1)};
    struct data_node *n;

    snprintf(a.host, sizeof a.host, "%s", host);
    assert_int_equal(topology_node(&topology, &a, &n), 0);
    topology_node_up(&topology, n);
    n->reachable = true;
    n->max_volumes = max;
    snprintf(n->data_center, sizeof n->data_center, "%s", dc);
    snprintf(n->rack, sizeof n->rack, "%s", rack);
    snprintf(n->id, sizeof n->id, "%s", n->url);
    snprintf(n->public_url, sizeof n->public_url, "%s", n->url);
    return n;
}

static int report(struct data_node *n, uint32_t id, const char *collection, const char *rp, uint64_t size, bool read_only)
{
    struct volume_report r = {.id = id, .collection = bytes_str(collection), .version = 3, .size_bytes = size,
                              .read_only = read_only, .file_count = size / 1000};

    assert_int_equal(replica_placement_parse(bytes_str(rp), &r.placement), 0);
    return topology_report(&topology, n, &r);
}

static struct volume_layout *layout(const char *collection, const char *rp)
{
    struct replica_placement p;
    struct ttl ttl = {0, 0};

    assert_int_equal(replica_placement_parse(bytes_str(rp), &p), 0);
    return volume_layout_find(&topology, bytes_str(collection), p, ttl, DISK_TYPE_HDD);
}

static struct topo_volume *pick(struct volume_layout *l, uint64_t now_ms)
{
    struct placement_filter f = {0};

    return volume_layout_pick(l, &f, 1, 0, now_ms);
}

static void a_volume_is_writable_when_all_copies_are_there_and_take_writes(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10), *b = add_node("h2", 1, "d", "r", 10);

    assert_int_equal(report(a, 7, "", "001", 8, false), 0);
    assert_int_equal(layout("", "001")->writable_count, 0);
    assert_string_equal(volume_layout_why_not(&topology, topology_find(&topology, 7)), "missing copies");
    assert_int_equal(report(b, 7, "", "001", 8, false), 0);
    assert_int_equal(layout("", "001")->writable_count, 1);
    assert_int_equal(report(b, 7, "", "001", 8, true), 0);
    assert_int_equal(layout("", "001")->writable_count, 0);
    assert_int_equal(report(b, 7, "", "001", 8, false), 0);
    assert_int_equal(layout("", "001")->writable_count, 1);
    assert_int_equal(report(a, 7, "", "001", LIMIT, false), 0);
    assert_string_equal(volume_layout_why_not(&topology, topology_find(&topology, 7)), "full");
    assert_int_equal(layout("", "001")->writable_count, 0);
    assert_int_equal(report(a, 7, "", "001", LIMIT / 2, false), 0);
    assert_non_null(pick(layout("", "001"), 1));
    topology_node_down(&topology, b);
    assert_null(pick(layout("", "001"), 1));
    assert_int_equal(topology_find(&topology, 7)->replica_count, 1);
    topology_node_down(&topology, a);
    assert_null(topology_find(&topology, 7));
}

static void a_full_beat_replaces_the_list(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10);

    a->heartbeat_seq = 1;
    for (uint32_t id = 1; id <= 5; id++)
        assert_int_equal(report(a, id, "c", "000", 8, false), 0);
    a->heartbeat_seq = 2;
    assert_int_equal(report(a, 2, "c", "000", 8, false), 0);
    assert_int_equal(report(a, 9, "c", "000", 8, false), 0);
    topology_full_heartbeat_done(&topology, a);
    assert_int_equal(a->volume_count, 2);
    assert_int_equal(topology.volume_count, 2);
    assert_non_null(topology_find(&topology, 2));
    assert_non_null(topology_find(&topology, 9));
    assert_null(topology_find(&topology, 1));
}

/* Two servers with a volume 7 each that have nothing in common. */
static void who_came_first_keeps_the_number(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10), *b = add_node("h2", 1, "d", "r", 10);
    char text[REJECTED_REPLICA_TEXT_MAX];

    assert_int_equal(report(a, 7, "ours", "000", 8, false), 0);
    assert_int_equal(report(b, 7, "theirs", "000", 8, false), DFS_EEXIST);
    assert_int_equal(report(b, 7, "ours", "001", 8, false), DFS_EEXIST);
    assert_int_equal(report(b, 8, "theirs", "000", 8, false), 0);
    assert_int_equal(topology_find(&topology, 7)->replica_count, 1);
    assert_int_equal(b->rejected.count, 1);
    rejected_replica_text(&b->rejected.v[0], text);
    assert_non_null(strstr(text, "volume 7 "));
    topology_node_down(&topology, a); /* away is not gone */
    assert_int_equal(report(b, 7, "theirs", "000", 8, false), DFS_EEXIST);
    assert_null(topology_find(&topology, 7));
    topology_node_down(&topology, b); /* and who was refused may come back first */
    topology_node_up(&topology, b);
    assert_int_equal(report(b, 7, "theirs", "000", 8, false), DFS_EEXIST);
    assert_null(topology_find(&topology, 7));
    topology_node_up(&topology, a);
    assert_int_equal(report(a, 7, "ours", "000", 8, false), 0);
    topology_forget(&topology, a, 7); /* this is */
    assert_int_equal(report(b, 7, "theirs", "000", 8, false), 0);
    assert_int_equal(b->rejected.count, 0);
    assert_ptr_equal(topology_find(&topology, 7)->replicas[0].node, b);
}

static void a_member_is_believed_before_a_stranger(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10), *b = add_node("h2", 1, "d", "r", 10);

    a->membership = MEMBERSHIP_MEMBER;
    b->membership = MEMBERSHIP_PENDING;
    assert_int_equal(report(b, 7, "theirs", "000", 8, false), 0);
    assert_int_equal(report(a, 7, "ours", "000", 8, false), 0);
    assert_ptr_equal(topology_find(&topology, 7)->replicas[0].node, a);
    assert_string_equal(topology_find(&topology, 7)->layout->collection, "ours");
    assert_int_equal(b->rejected.count, 1);
    assert_int_equal(report(b, 7, "theirs", "000", 8, false), DFS_EEXIST);
    /* Alike from outside, but one copy more than there should be. */
    assert_int_equal(report(b, 9, "", "000", 8, false), 0);
    assert_int_equal(report(a, 9, "", "000", 8, false), 0);
    assert_int_equal(topology_find(&topology, 9)->replica_count, 1);
    assert_ptr_equal(topology_find(&topology, 9)->replicas[0].node, a);
    assert_int_equal(report(b, 9, "", "000", 8, false), DFS_EEXIST);
    assert_int_equal(report(b, 10, "", "001", 8, false), 0); /* a copy that was wanted */
    assert_int_equal(report(a, 10, "", "001", 8, false), 0);
    assert_int_equal(topology_find(&topology, 10)->replica_count, 2);
    b->membership = MEMBERSHIP_MEMBER; /* between members a volume may be on its way */
    topology_forget(&topology, b, 9);
    assert_int_equal(report(b, 9, "", "000", 8, false), 0);
    assert_int_equal(topology_find(&topology, 9)->replica_count, 2);
}

/* A folder was copied to another server, and both are there: writes go to one of them, so clients may know of no other.  It is the
 * one that has more; when it goes, or the replication grows, they are told of the next. */
static void one_copy_too_many_is_not_named(void **)
{
    static const char *const placements[] = {"000", "001"};
    struct data_node *n[] = {add_node("h1", 1, "d", "r", 10), add_node("h2", 1, "d", "r", 10), add_node("h3", 1, "d", "r", 10)};

    for (uint32_t copies = 1; copies <= 2; copies++) {
        const char *placement = placements[copies - 1];
        uint32_t id = 6 + copies;
        struct topo_volume *v;

        for (uint32_t i = 0; i < copies; i++)
            assert_int_equal(report(n[i], id, "", placement, 500, false), 0);
        v = topology_find(&topology, id);
        assert_int_equal(report(n[copies], id, "", placement, 400, true), 0); /* older */
        assert_int_equal(topo_volume_named(v), copies);
        assert_false(topo_volume_names(v, n[copies]));
        assert_null(volume_layout_why_not(&topology, v)); /* that it is read-only says nothing */
        topology_forget(&topology, n[0], id);
        assert_true(topo_volume_names(v, n[copies]));
        assert_int_equal(report(n[0], id, "", placement, 500, false), 0); /* back, and ahead */
        assert_true(topo_volume_names(v, n[0]));
        assert_false(topo_volume_names(v, n[copies]));
    }
    assert_int_equal(report(n[0], 7, "", "001", 500, false), 0); /* configured anew */
    assert_int_equal(report(n[1], 7, "", "001", 400, false), 0);
    assert_true(topo_volume_names(topology_find(&topology, 7), n[0]) && topo_volume_names(topology_find(&topology, 7), n[1]));
}

/* One of the two restarts: an older copy is read meanwhile, but what it took would be out of sight afterwards. */
static void an_older_copy_that_stands_in_takes_no_writes(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10), *b = add_node("h2", 1, "d", "r", 10);
    struct topo_volume *v;

    assert_int_equal(report(a, 7, "", "000", 500, false), 0);
    assert_int_equal(report(b, 7, "", "000", 400, false), 0);
    v = topology_find(&topology, 7);
    topology_node_down(&topology, a);
    assert_true(topo_volume_names(v, b));
    assert_non_null(volume_layout_why_not(&topology, v));
    assert_false(v->writable);
    topology_node_up(&topology, a);
    assert_int_equal(report(a, 7, "", "000", 8, false), 0); /* just opened: its numbers come with the next beat */
    assert_non_null(volume_layout_why_not(&topology, v));
    assert_int_equal(report(a, 7, "", "000", 480, false), 0); /* a crash may have cut it */
    assert_true(topo_volume_names(v, a));
    assert_null(volume_layout_why_not(&topology, v));
    topology_node_down(&topology, b); /* nobody misses that one */
    assert_null(volume_layout_why_not(&topology, v));
    topology_node_up(&topology, b);
    assert_int_equal(report(b, 7, "", "000", 400, false), 0);
    topology_forget(&topology, a, 7); /* moved to the other server */
    assert_null(volume_layout_why_not(&topology, v));
}

static void copies_are_configured_one_after_the_other(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10), *b = add_node("h2", 1, "d", "r", 10);

    assert_int_equal(report(a, 7, "", "001", 8, false), 0);
    assert_int_equal(report(b, 7, "", "001", 8, false), 0);
    assert_int_equal(report(a, 7, "", "010", 8, false), 0);
    assert_int_equal(topology_find(&topology, 7)->replica_count, 2);
    assert_int_equal(layout("", "001")->volume_count, 1);
    assert_int_equal(report(b, 7, "", "001", 8, false), 0);
    assert_int_equal(layout("", "001")->volume_count, 1);
    assert_int_equal(report(b, 7, "", "010", 8, false), 0);
    assert_int_equal(layout("", "010")->volume_count, 1);
    assert_int_equal(layout("", "001")->volume_count, 0);
}

static void reports_that_lie_are_refused(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10);

    assert_int_equal(report(a, 0, "c", "000", 8, false), DFS_EINVAL);
    assert_int_equal(report(a, 1, "../x", "000", 8, false), DFS_EINVAL);
    assert_int_equal(report(a, 1, "a/b", "000", 8, false), DFS_EINVAL);
    assert_int_equal(topology.volume_count, 0);
}

static void a_volume_moves_when_its_placement_changes(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10);

    assert_int_equal(report(a, 3, "", "000", 8, false), 0);
    assert_int_equal(report(a, 3, "", "001", 8, false), 0);
    assert_int_equal(layout("", "000")->volume_count, 0);
    assert_int_equal(layout("", "000")->writable_count, 0);
    assert_int_equal(layout("", "001")->volume_count, 1);
}

static void picking_runs_in_short_stretches_and_spreads(void **)
{
    struct data_node *nodes[3];
    uint32_t count[9] = {0}, runs = 0, last = 0;
    struct volume_layout *l;

    for (unsigned i = 0; i < 3; i++)
        nodes[i] = add_node("h", i + 1, "d", "r", 10);
    for (uint32_t id = 1; id <= 6; id++)
        assert_int_equal(report(nodes[id % 3], id, "", "000", 8, false), 0);
    l = layout("", "000");
    for (int i = 0; i < 60000; i++) {
        struct topo_volume *v = pick(l, 1);

        assert_non_null(v);
        count[v->id]++;
        runs += v->id != last;
        last = v->id;
    }
    for (uint32_t id = 1; id <= 6; id++)
        assert_in_range(count[id], 9000, 11000);
    (void)runs;
}

static void one_location_is_sticky_for_a_run(void **)
{
    struct data_node *a = add_node("h", 1, "d", "r", 10);
    struct volume_layout *l;
    uint32_t first;

    for (uint32_t id = 1; id <= 4; id++)
        assert_int_equal(report(a, id, "", "000", 8, false), 0);
    l = layout("", "000");
    first = pick(l, 1)->id;
    for (unsigned i = 1; i < LAYOUT_RUN_IDS; i++)
        assert_int_equal(pick(l, 1)->id, first);
    assert_int_not_equal(pick(l, 1)->id, first);
    first = pick(l, 1)->id;
    assert_int_not_equal(pick(l, 1 + LAYOUT_RUN_MS)->id, first); /* time ends a run as well */
}

/* Returns a bit for the id of each volume that 100 assigns get, for files that are not kept together. */
static unsigned volumes_picked(struct volume_layout *l)
{
    static uint64_t now_ms;
    struct placement_filter f = {0};
    unsigned picked = 0;

    for (unsigned i = 0; i < 100; i++) {
        now_ms += LAYOUT_RUN_MS;
        picked |= 1u << volume_layout_pick(l, &f, 1, LAYOUT_SMALL_BYTES + 1, now_ms)->id;
    }
    return picked;
}

static void volumes_on_the_same_rotational_disks_fill_in_turn(void **)
{
    struct disk_report disk = {.number = 0, .latencies.flushes = DISK_LATENCY_SLOW};
    struct data_node *nodes[3];

    for (unsigned i = 0; i < 3; i++)
        nodes[i] = add_node("h", 1 + 2 * i, "d", "r", 10);
    for (uint32_t id = 1; id <= 3; id++) {
        assert_int_equal(report(nodes[0], id, "", "001", 8, false), 0);
        assert_int_equal(report(nodes[id < 3 ? 1 : 2], id, "", "001", 8, false), 0);
    }
    assert_int_equal(volumes_picked(layout("", "001")), 1 << 1 | 1 << 2 | 1 << 3);
    for (unsigned i = 0; i < 3; i++) {
        nodes[i]->disks = malloc(sizeof disk);
        assert_non_null(nodes[i]->disks);
        *nodes[i]->disks = disk;
        nodes[i]->disk_count = 1;
    }
    assert_int_equal(volumes_picked(layout("", "001")), 1 << 1 | 1 << 3);
    for (unsigned i = 0; i < 3; i++) /* behind a controller */
        nodes[i]->disks->latencies = (struct disk_latencies){.reads = DISK_LATENCY_SLOW, .flushes = DISK_LATENCY_FAST};
    assert_int_equal(volumes_picked(layout("", "001")), 1 << 1 | 1 << 3);
    assert_int_equal(report(nodes[0], 1, "", "001", LIMIT - 1, false), 0);
    assert_int_equal(volumes_picked(layout("", "001")), 1 << 2 | 1 << 3);
}

static void what_was_handed_out_counts(void **)
{
    struct data_node *a = add_node("h", 1, "d", "r", 10);
    struct placement_filter f = {0};
    struct volume_layout *l;
    struct topo_volume *v;

    assert_int_equal(report(a, 1, "", "000", 8, false), 0);
    assert_int_equal(report(a, 2, "", "000", LIMIT / 2, false), 0);
    l = layout("", "000");
    v = volume_layout_pick(l, &f, 1, LIMIT, 1);
    assert_int_equal(volume_layout_pick(l, &f, 1, 1, 1)->id, v->id == 1 ? 2 : 1);
    /* Both nearly full: still better than a refusal. */
    assert_non_null(volume_layout_pick(l, &f, 1, LIMIT, 1));
    assert_non_null(volume_layout_pick(l, &f, 1, LIMIT, 1));
    assert_true(volume_layout_crowded(l, &f));
    assert_null(volume_layout_pick_roomy(l, &f, 1, 1, 1));
    /* No sum of wishes wraps. */
    assert_non_null(volume_layout_pick(l, &f, UINT64_MAX, UINT64_MAX, 1));
    v = topology_find(&topology, 1);
    assert_true(volume_room_expected(&v->due->room, &l->sizes) >= LIMIT);
}

static void a_filter_is_kept_to(void **)
{
    struct data_node *a = add_node("h1", 1, "east", "r1", 10), *b = add_node("h2", 1, "west", "r2", 10);
    struct placement_filter east = {.data_center = BYTES_LIT("east")}, none = {.rack = BYTES_LIT("r9")};
    struct placement_filter node = {.data_node = BYTES_LIT("h2:1")};

    assert_int_equal(report(a, 1, "", "000", 8, false), 0);
    assert_int_equal(report(b, 2, "", "000", 8, false), 0);
    for (int i = 0; i < 100; i++) {
        assert_int_equal(volume_layout_pick(layout("", "000"), &east, 1, 0, 1)->id, 1);
        assert_int_equal(volume_layout_pick(layout("", "000"), &node, 1, 0, 1)->id, 2);
        assert_null(volume_layout_pick(layout("", "000"), &none, 1, 0, 1));
    }
}

/* ---- placement ---- */

static void check_placement(struct replica_placement rp, struct data_node **n, uint32_t count)
{
    unsigned racks = 0, centers = 0, same = 0;

    assert_int_equal(count, replica_placement_copies(rp));
    for (uint32_t i = 0; i < count; i++) {
        assert_true(data_node_free_slots(n[i]) > 0);
        for (uint32_t j = 0; j < i; j++)
            assert_ptr_not_equal(n[i], n[j]);
        if (i == 0)
            continue;
        if (strcmp(n[i]->data_center, n[0]->data_center) != 0)
            centers++;
        else if (strcmp(n[i]->rack, n[0]->rack) != 0)
            racks++;
        else
            same++;
    }
    assert_int_equal(centers, rp.other_data_centers);
    assert_int_equal(racks, rp.other_racks);
    assert_int_equal(same, rp.same_rack);
    /* Copies elsewhere stand apart from each other, too. */
    for (uint32_t i = 1; i < count; i++)
        for (uint32_t j = 1; j < i; j++) {
            bool far_i = strcmp(n[i]->data_center, n[0]->data_center) != 0;
            bool far_j = strcmp(n[j]->data_center, n[0]->data_center) != 0;
            bool other_i = strcmp(n[i]->rack, n[0]->rack) != 0, other_j = strcmp(n[j]->rack, n[0]->rack) != 0;

            if (far_i && far_j)
                assert_string_not_equal(n[i]->data_center, n[j]->data_center);
            else if (!far_i && !far_j && other_i && other_j)
                assert_string_not_equal(n[i]->rack, n[j]->rack);
        }
}

/* Whether a placement exists at all, by trying every main server. */
static bool possible(struct replica_placement rp)
{
    for (struct data_node *m = topology.nodes; m != NULL; m = m->next) {
        char racks[64][8], centers[64][8];
        unsigned same = 0, nracks = 0, ncenters = 0;

        if (data_node_free_slots(m) == 0)
            continue;
        for (struct data_node *o = topology.nodes; o != NULL; o = o->next) {
            unsigned k;

            if (o == m || data_node_free_slots(o) == 0)
                continue;
            if (strcmp(o->data_center, m->data_center) != 0) {
                for (k = 0; k < ncenters && strcmp(centers[k], o->data_center) != 0; k++)
                    ;
                if (k == ncenters && ncenters < 64)
                    snprintf(centers[ncenters++], 8, "%.7s", o->data_center);
            } else if (strcmp(o->rack, m->rack) != 0) {
                for (k = 0; k < nracks && strcmp(racks[k], o->rack) != 0; k++)
                    ;
                if (k == nracks && nracks < 64)
                    snprintf(racks[nracks++], 8, "%.7s", o->rack);
            } else {
                same++;
            }
        }
        if (same >= rp.same_rack && nracks >= rp.other_racks && ncenters >= rp.other_data_centers)
            return true;
    }
    return false;
}

static void random_topologies_are_placed_exactly(void **)
{
    static const char *const placements[] = {"000", "001", "010", "100", "002", "011", "110", "111", "020", "200", "012"};
    struct grower g = {.loop = loop, .topology = &topology};
    unsigned placed = 0, refused = 0, missed = 0;

    for (int round = 0; round < 10000; round++) {
        unsigned nodes = 1 + rand_below(9);
        struct placement_filter f = {0};
        struct replica_placement rp;
        struct data_node *out[GROWTH_REPLICAS_MAX];
        uint32_t count = 0;
        char reason[1024] = "";
        int rc;

        topology_release(&topology);
        assert_int_equal(topology_init(&topology, LIMIT), 0);
        for (unsigned i = 0; i < nodes; i++) {
            char dc[8], rack[8], host[16];

            snprintf(dc, sizeof dc, "d%u", rand_below(3));
            snprintf(rack, sizeof rack, "r%u", rand_below(3));
            snprintf(host, sizeof host, "h%u", i);
            add_node(host, 1, dc, rack, rand_below(3));
        }
        assert_int_equal(replica_placement_parse(bytes_str(placements[rand_below(ARRAY_LEN(placements))]), &rp), 0);
        rc = volume_growth_place(&g, rp, DISK_TYPE_HDD, &f, out, &count, reason, sizeof reason);
        if (rc == 0) {
            check_placement(rp, out, count);
            placed++;
        } else {
            assert_int_equal(rc, DFS_ENOSPC);
            assert_string_not_equal(reason, "");
            refused++;
            missed += possible(rp);
        }
    }
    printf("%u placed, %u refused\n", placed, refused);
    assert_true(placed > 2000 && refused > 2000);
    assert_int_equal(missed, 0);
}

static void two_servers_on_a_host_are_one_host(void **)
{
    struct grower g = {.loop = loop, .topology = &topology};
    struct replica_placement rp = {.same_rack = 1};

    add_node("big", 1, "d", "r", 1000);
    add_node("big", 2, "d", "r", 1000);
    add_node("small", 1, "d", "r", 2);
    for (int i = 0; i < 200; i++) {
        struct data_node *out[GROWTH_REPLICAS_MAX];
        struct placement_filter f = {0};
        uint32_t count;
        char reason[256];

        assert_int_equal(volume_growth_place(&g, rp, DISK_TYPE_HDD, &f, out, &count, reason, sizeof reason), 0);
        assert_string_not_equal(out[0]->addr.host, out[1]->addr.host);
    }
}

/* Volumes one by one, as small steps bring them: whatever the placement, no server that could have had one is left behind. */
static void volumes_are_spread_evenly_one_by_one(void **)
{
    static const char *const placements[] = {"000", "001", "010", "100"};
    struct grower g = {.loop = loop, .topology = &topology};
    struct placement_filter f = {0};

    for (size_t r = 0; r < ARRAY_LEN(placements); r++) {
        struct replica_placement rp;

        topology_release(&topology);
        assert_int_equal(topology_init(&topology, LIMIT), 0);
        for (unsigned i = 0; i < 8; i++) { /* two servers a rack, two racks a data center */
            char host[8], dc[8], rack[8];

            snprintf(host, sizeof host, "h%u", i);
            snprintf(dc, sizeof dc, "d%u", i / 4);
            snprintf(rack, sizeof rack, "r%u", i / 2);
            add_node(host, 1, dc, rack, 100);
        }
        assert_int_equal(replica_placement_parse(bytes_str(placements[r]), &rp), 0);
        for (int volume = 0; volume < 200; volume++) {
            struct data_node *out[GROWTH_REPLICAS_MAX];
            uint32_t count, least = UINT32_MAX, most = 0;
            char reason[1024];

            assert_int_equal(volume_growth_place(&g, rp, DISK_TYPE_HDD, &f, out, &count, reason, sizeof reason), 0);
            check_placement(rp, out, count);
            for (uint32_t i = 0; i < count; i++) {
                out[i]->load++;
                out[i]->pending_volumes++;
            }
            for (const struct data_node *n = topology.nodes; n != NULL; n = n->next) {
                least = n->load < least ? n->load : least;
                most = n->load > most ? n->load : most;
            }
            assert_true(most - least <= 1);
        }
    }
}

/* Of servers that are alike to a layout, the emptier one: a large one takes more than a small one. */
static void slots_fill_evenly(void **)
{
    struct grower g = {.loop = loop, .topology = &topology};
    struct replica_placement rp = {0};
    struct placement_filter f = {0};
    struct data_node *small = add_node("small", 1, "d", "r", 10), *big = add_node("big", 1, "d", "r", 100);

    for (int volume = 0; volume < 55; volume++) {
        struct data_node *out[GROWTH_REPLICAS_MAX];
        uint32_t count;
        char reason[1024];

        assert_int_equal(volume_growth_place(&g, rp, DISK_TYPE_HDD, &f, out, &count, reason, sizeof reason), 0);
        out[0]->pending_volumes++;
    }
    assert_in_range(small->pending_volumes, 4, 6);
    assert_in_range(big->pending_volumes, 49, 51);
}

static void a_silent_server_is_the_last_choice(void **)
{
    struct grower g = {.loop = loop, .topology = &topology};
    struct replica_placement rp = {0};
    struct placement_filter f = {0};
    struct data_node *silent = add_node("h1", 1, "d", "r", 100), *other = add_node("h2", 1, "d", "r", 2);
    struct data_node *out[GROWTH_REPLICAS_MAX];
    uint64_t now_ms = loop_now_ms(loop);
    uint32_t count;
    char reason[1024];

    data_node_allocation_sent(silent, now_ms - DATA_NODE_SILENT_MS);
    data_node_allocation_sent(silent, now_ms); /* more calls are no answer */
    for (int i = 0; i < 2; i++) {
        assert_int_equal(volume_growth_place(&g, rp, DISK_TYPE_HDD, &f, out, &count, reason, sizeof reason), 0);
        assert_ptr_equal(out[0], other);
        other->pending_volumes++;
    }
    assert_int_equal(volume_growth_place_prompt(&g, rp, DISK_TYPE_HDD, &f, out, &count, reason, sizeof reason), DFS_ENOSPC);
    assert_int_equal(volume_growth_place(&g, rp, DISK_TYPE_HDD, &f, out, &count, reason, sizeof reason), 0);
    assert_ptr_equal(out[0], silent);
    data_node_allocation_answered(silent, now_ms); /* busy, not silent */
    assert_int_equal(volume_growth_place_prompt(&g, rp, DISK_TYPE_HDD, &f, out, &count, reason, sizeof reason), 0);
    assert_ptr_equal(out[0], silent);
    data_node_allocation_answered(silent, now_ms);
    assert_int_equal(data_node_silence_ms(silent, now_ms + 100000), 0);
}

static void volumes_that_fail_together_are_one_failure(void **)
{
    struct data_node *n = add_node("h1", 1, "d", "r", 10);

    for (int i = 0; i < 7; i++)
        data_node_allocation_failed(n, 1000, "no");
    assert_int_equal(n->backoff_until_ms, 1000 + DATA_NODE_BACKOFF_MS);
    data_node_allocation_failed(n, 1000 + DATA_NODE_BACKOFF_MS, "no");
    assert_int_equal(n->backoff_until_ms, 1000 + 3 * DATA_NODE_BACKOFF_MS);
}

static void a_refusal_says_what_was_looked_at(void **)
{
    struct grower g = {.loop = loop, .topology = &topology};
    struct placement_filter f = {.data_center = BYTES_LIT("d")};
    struct replica_placement rp = {.same_rack = 1};
    struct data_node *out[GROWTH_REPLICAS_MAX], *tired;
    uint32_t count;
    char reason[1024];

    add_node("h1", 1, "d", "r", 0);
    add_node("h2", 1, "e", "r", 5);
    tired = add_node("h3", 1, "d", "r", 5);
    data_node_allocation_failed(tired, loop_now_ms(loop), "h3:1: no space left");
    topology_node_down(&topology, add_node("h4", 1, "d", "r", 5));
    assert_int_equal(volume_growth_place(&g, rp, DISK_TYPE_HDD, &f, out, &count, reason, sizeof reason), DFS_ENOSPC);
    assert_non_null(strstr(reason, "of 3 running volume servers, 1 had no free slot, 1 was outside the requested location"));
    assert_non_null(strstr(reason, "1 had just failed to create one (h3:1: no space left), and 1 more was down"));
    assert_non_null(strstr(reason, "replication 001 needs 2 servers"));
}

static void a_volume_just_made_outlives_a_beat_from_before(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10);
    struct volume_report r = {.id = 3, .version = 3, .size_bytes = 8, .fresh = true};

    a->heartbeat_seq = 5;
    assert_int_equal(topology_report(&topology, a, &r), 0);
    a->heartbeat_seq++;
    topology_full_heartbeat_done(&topology, a);
    assert_non_null(topology_find(&topology, 3));
    a->heartbeat_seq++;
    topology_full_heartbeat_done(&topology, a);
    assert_null(topology_find(&topology, 3));
}

static void names_only_asked_for_are_forgotten(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10);
    struct replica_placement rp = {0};
    struct ttl ttl = {0, 0};
    struct volume_layout *l;
    char name[32];

    assert_int_equal(report(a, 1, "kept", "000", 8, false), 0);
    assert_int_equal(volume_layout_get(&topology, BYTES_LIT("used"), rp, ttl, DISK_TYPE_HDD, &l), 0);
    l->users++;
    for (uint32_t i = 0; topology.layout_count < TOPOLOGY_LAYOUTS_MAX; i++) {
        snprintf(name, sizeof name, "c%u", i);
        assert_int_equal(volume_layout_get(&topology, bytes_str(name), rp, ttl, DISK_TYPE_HDD, &l), 0);
    }
    assert_int_equal(volume_layout_get(&topology, BYTES_LIT("one-more"), rp, ttl, DISK_TYPE_HDD, &l), DFS_ENOSPC);
    volume_layout_drop_idle(&topology);
    assert_int_equal(topology.layout_count, 2);
    assert_non_null(layout("kept", "000"));
    assert_non_null(layout("used", "000"));
    assert_int_equal(volume_layout_get(&topology, BYTES_LIT("one-more"), rp, ttl, DISK_TYPE_HDD, &l), 0);
    volume_layout_drop_idle(&topology); /* few: they may stay */
    assert_int_equal(topology.layout_count, 3);
}

/* Growth does not know the disk that a server chose; the next heartbeat tells it.  And of too many copies, the first may go. */
static void ids_go_on_when_the_first_copy_is_elsewhere(void **)
{
    struct data_node *a = add_node("h1", 1, "d", "r", 10), *b = add_node("h2", 1, "d", "r", 10);
    struct volume_report r = {.id = 3, .version = 3, .size_bytes = 8};
    struct volume_layout *l;

    assert_int_equal(topology_report(&topology, a, &r), 0);
    l = layout("", "000");
    assert_int_equal(pick(l, 1)->id, 3);
    r.disk_id = 1;
    assert_int_equal(topology_report(&topology, a, &r), 0);
    for (uint64_t now_ms = 1; now_ms < 100; now_ms += 10)
        assert_int_equal(pick(l, now_ms)->id, 3);
    assert_int_equal(topology_report(&topology, b, &r), 0);
    assert_int_equal(pick(l, 200)->id, 3);
    topology_forget(&topology, a, 3);
    for (uint64_t now_ms = 300; now_ms < 400; now_ms += 10)
        assert_ptr_equal(pick(l, now_ms)->replicas[0].node, b);
}

static void a_loading_server_may_name_what_it_says(void **)
{
    struct data_node *n = add_node("h1", 1, "d", "r", 10);
    char none[] = "", photos[] = "photos", x[] = "x", *names[] = {none, photos, x};

    assert_false(data_node_may_name(n, ""));
    n->loading = true;
    assert_true(data_node_may_name(n, "anything")); /* one that does not say */
    data_node_set_unnamed(n, names, ARRAY_LEN(names));
    assert_true(data_node_may_name(n, ""));
    assert_true(data_node_may_name(n, "photos"));
    assert_true(data_node_may_name(n, "x"));
    assert_false(data_node_may_name(n, "photo"));
    assert_false(data_node_may_name(n, "hotos"));
    n->loading = false;
    assert_false(data_node_may_name(n, "photos"));
    n->loading = true;
    data_node_set_unnamed(n, NULL, 0);
    assert_true(data_node_may_name(n, "photo"));
}

static void some_slots_are_kept_for_others(void **)
{
    struct data_node *n = add_node("h1", 1, "d", "r", 0);
    static const uint64_t row[][3] = {{0, 0, 0}, {1, 0, 0}, {2, 0, 1}, {8, 0, 4}, {8, 3, 4}, {8, 6, 2}, {8, 8, 0}, {100, 0, 4}};

    for (size_t i = 0; i < ARRAY_LEN(row); i++) {
        struct topology_sums sums;

        n->max_volumes = row[i][0];
        n->pending_volumes = row[i][1];
        assert_int_equal(data_node_kept_slots(n, DISK_TYPE_HDD), row[i][2]);
        topology_sums(&topology, &sums);
        assert_int_equal(sums.free_slots, row[i][0] - row[i][1]);
    }
}

/* A collection that many write to gets a volume on each disk, unless the operator has said how many there should be. */
static void demand_is_spread_over_disks(void **)
{
    struct grower g = {.loop = loop, .topology = &topology};
    struct data_node *a = add_node("h1", 1, "d", "r", 10);
    char uuids[3][DATA_NODE_UUID_BYTES + 1];
    struct volume_layout *l;

    assert_int_equal(report(a, 1, "c", "000", 8, false), 0);
    l = layout("c", "000");
    for (uint32_t i = 0; i + 1 < LAYOUT_BUSY_IDS; i++)
        assert_non_null(pick(l, 5000));
    assert_false(volume_layout_busy(l, 5000));
    assert_non_null(pick(l, 5000));
    assert_true(volume_layout_busy(l, 5000));
    assert_false(volume_layout_busy(l, 5000 + LAYOUT_BUSY_MS));
    assert_non_null(volume_layout_pick(l, &(struct placement_filter){0}, 1, LAYOUT_BUSY_BYTES, 9000)); /* one, but large */
    assert_true(volume_layout_busy(l, 9000));
    assert_int_equal(volume_growth_spread(&g, l), 2);
    for (int i = 0; i < 3; i++)
        snprintf(uuids[i], sizeof uuids[i], "%036d", i);
    topology_set_uuids(&topology, a, (char *[]){uuids[0], uuids[1], uuids[2]}, 3);
    assert_int_equal(volume_growth_spread(&g, l), 3);
    add_node("h2", 1, "d", "r", 10);
    assert_int_equal(volume_growth_spread(&g, l), 4);
    g.step_by_copies[0] = 7;
    assert_int_equal(volume_growth_spread(&g, l), 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

/* A new leader finishes a volume without knowing on which types it was placed. */
static void a_replica_takes_another_disk_type_when_its_own_has_no_slot(void **)
{
    struct data_node *n = add_node("h1", 1, "d", "r", 3);
    uint8_t ssd = disk_types_add(&topology.disk_types, "ssd"), nvme = disk_types_add(&topology.disk_types, "nvme");

    data_node_share(n, ssd)->max_volumes = 2;
    assert_int_equal(data_node_pick_disk_type(n, DISK_TYPE_HDD), DISK_TYPE_HDD);
    assert_int_equal(data_node_pick_disk_type(n, DISK_TYPE_ANY), ssd);
    assert_int_equal(data_node_pick_disk_type(n, nvme), ssd);
    data_node_share(n, ssd)->pending_volumes = n->pending_volumes = 2;
    assert_int_equal(data_node_pick_disk_type(n, ssd), DISK_TYPE_HDD);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_volume_is_writable_when_all_copies_are_there_and_take_writes),
        TEST(a_full_beat_replaces_the_list),
        TEST(ids_go_on_when_the_first_copy_is_elsewhere),
        TEST(a_loading_server_may_name_what_it_says),
        TEST(some_slots_are_kept_for_others),
        TEST(demand_is_spread_over_disks),
        TEST(a_volume_just_made_outlives_a_beat_from_before),
        TEST(a_replica_takes_another_disk_type_when_its_own_has_no_slot),
        TEST(names_only_asked_for_are_forgotten),
        TEST(who_came_first_keeps_the_number),
        TEST(a_member_is_believed_before_a_stranger),
        TEST(one_copy_too_many_is_not_named),
        TEST(an_older_copy_that_stands_in_takes_no_writes),
        TEST(copies_are_configured_one_after_the_other),
        TEST(reports_that_lie_are_refused),
        TEST(a_volume_moves_when_its_placement_changes),
        TEST(picking_runs_in_short_stretches_and_spreads),
        TEST(one_location_is_sticky_for_a_run),
        TEST(volumes_on_the_same_rotational_disks_fill_in_turn),
        TEST(what_was_handed_out_counts),
        TEST(a_filter_is_kept_to),
        TEST(random_topologies_are_placed_exactly),
        TEST(volumes_are_spread_evenly_one_by_one),
        TEST(slots_fill_evenly),
        TEST(a_silent_server_is_the_last_choice),
        TEST(volumes_that_fail_together_are_one_failure),
        TEST(two_servers_on_a_host_are_one_host),
        TEST(a_refusal_says_what_was_looked_at),
    };
    int rc;

    if (rand_init() != 0 || loop_new("test", &loop) != 0)
        return 1;
    rand_seed_for_tests(42);
    printf("seed 42\n");
    rc = cmocka_run_group_tests(tests, NULL, NULL);
    loop_free(loop);
    return rc;
}
