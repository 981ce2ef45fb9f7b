/* Placement in 10,000 random topologies, against trying every subset of their servers. */
#include "master/topology/placement.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "master/growth/volume_growth.h"
#include "net/sys/rand.h"

#define TOPOLOGIES 10000u
#define SERVERS_MAX 9u
#define CENTERS 3u
#define RACKS 3u
#define SEED 13

struct world {
    struct topology topology;
    struct replica_placement rp;
    struct data_node *nodes[SERVERS_MAX];
    unsigned center[SERVERS_MAX], rack[SERVERS_MAX], host[SERVERS_MAX];
    unsigned count;
    bool hosts_span_racks;
};

static void make_world(struct world *w)
{
    unsigned centers = 1 + rand_below(CENTERS), racks = 1 + rand_below(RACKS);

    *w = (struct world){.count = 1 + rand_below(SERVERS_MAX), .hosts_span_racks = rand_below(4) == 0};
    w->rp = (struct replica_placement){(uint8_t)rand_below(centers), (uint8_t)rand_below(racks), (uint8_t)rand_below(3)};
    assert_int_equal(topology_init(&w->topology, 1u << 20), 0);
    for (unsigned i = 0; i < w->count; i++) {
        struct addr a = {.port = (uint16_t)(i + 1)};

        w->center[i] = rand_below(centers);
        w->rack[i] = rand_below(racks);
        w->host[i] = rand_below(3) + (w->hosts_span_racks ? 0 : 3 * (w->center[i] * RACKS + w->rack[i]));
        snprintf(a.host, sizeof a.host, "h%u", w->host[i]);
        assert_int_equal(topology_node(&w->topology, &a, &w->nodes[i]), 0);
        topology_node_up(&w->topology, w->nodes[i]);
        snprintf(w->nodes[i]->data_center, sizeof w->nodes[i]->data_center, "d%u", w->center[i]);
        snprintf(w->nodes[i]->rack, sizeof w->nodes[i]->rack, "r%u", w->rack[i]);
        w->nodes[i]->reachable = true;
        w->nodes[i]->max_volumes = 1 + rand_below(9);
    }
}

/* ---- the definition, with a bit for each server ---- */

static bool fits_around(const struct world *w, unsigned set, unsigned anchor)
{
    unsigned centers = 0, racks = 0, beside = 0;

    for (unsigned i = 0; i < w->count; i++) {
        if ((set >> i & 1) != 0 && w->center[i] != w->center[anchor])
            centers |= 1u << w->center[i];
        else if ((set >> i & 1) != 0 && w->rack[i] != w->rack[anchor])
            racks |= 1u << w->rack[i];
        else
            beside |= set & 1u << i;
    }
    int x = __builtin_popcount(centers), y = __builtin_popcount(racks), z = __builtin_popcount(beside) - 1;

    return 1 + x + y + z == __builtin_popcount(set) && x <= w->rp.other_data_centers && y <= w->rp.other_racks && z <= w->rp.same_rack;
}

/* Three digits: replicas, hosts, members.  0 when it is no part of an exact placement. */
static int score(const struct world *w, unsigned set, unsigned members)
{
    unsigned hosts = 0;
    bool fits = false;

    if (__builtin_popcount(set) > (int)replica_placement_copies(w->rp))
        return 0;
    for (unsigned i = 0; i < w->count; i++) {
        fits = fits || ((set >> i & 1) != 0 && fits_around(w, set, i));
        hosts |= (set >> i & 1) << w->host[i];
    }
    return fits ? 100 * __builtin_popcount(set) + 10 * __builtin_popcount(hosts) + __builtin_popcount(set & members) : 0;
}

static int best_score(const struct world *w, unsigned members)
{
    int best = 0;

    for (unsigned set = 1; set < 1u << w->count; set++) {
        int s = score(w, set, members);

        best = s > best ? s : best;
    }
    return best;
}

static unsigned bits_of(struct data_node *const *nodes, uint32_t count)
{
    unsigned set = 0;

    for (uint32_t i = 0; i < count; i++)
        set |= 1u << (nodes[i]->addr.port - 1);
    assert_int_equal(__builtin_popcount(set), count);
    return set;
}

/* ---- the code ---- */

static struct placement choose(const struct world *w, unsigned members, unsigned others)
{
    struct data_node *nodes[SERVERS_MAX];
    unsigned count = 0, first = rand_below(w->count); /* the order of merit changes at any time */

    for (unsigned i = 0; i < 2 * w->count; i++)
        if (((i < w->count ? members : others) >> (first + i) % w->count & 1) != 0)
            nodes[count++] = w->nodes[(first + i) % w->count];
    return placement_best(w->rp, nodes, count, (uint32_t)__builtin_popcount(members));
}

/* One replica after the other, as the planner does; the members that stay. */
static unsigned repair(const struct world *w, unsigned members, int *made)
{
    for (*made = 0;; ++*made) {
        struct placement now = choose(w, members, 0), goal = choose(w, members, ~members);
        unsigned fresh = bits_of(goal.nodes, goal.count) & ~members;

        if (fresh == 0 || !placement_safer(&goal, &now))
            return bits_of(now.nodes, now.count);
        members |= fresh & -fresh;
    }
}

static void check_repair(const struct world *w, unsigned members, int best)
{
    struct placement p = choose(w, members, ~members);
    int got = score(w, bits_of(p.nodes, p.count), members), made, repaired = score(w, repair(w, members, &made), members);

    assert_int_equal(got, 100 * p.count + 10 * p.hosts + p.kept);
    assert_int_equal(got / 100, best / 100);
    assert_int_equal(repaired / 100, best / 100);
    if (w->hosts_span_racks)
        return;
    assert_int_equal(got, best);
    assert_int_equal(repaired, best);
    assert_int_equal(made, best / 100 - best % 10);
}

static bool check_growth(struct world *w, struct loop *loop, int best)
{
    struct grower g = {.loop = loop, .topology = &w->topology};
    struct data_node *chosen[GROWTH_REPLICAS_MAX];
    int digits = w->hosts_span_racks ? 100 : 10;
    char reason[600];
    uint32_t count;
    bool placed =
        volume_growth_place(&g, w->rp, DISK_TYPE_HDD, &(struct placement_filter){0}, chosen, &count, reason, sizeof reason) == 0;

    assert_int_equal(placed, best / 100 == (int)replica_placement_copies(w->rp));
    if (placed)
        assert_int_equal(score(w, bits_of(chosen, count), 0) / digits, best / digits);
    return placed;
}

static void volumes_are_created_and_repaired_as_well_as_possible(void **)
{
    struct loop *loop;
    unsigned exact = 0;

    rand_seed_for_tests(SEED);
    assert_int_equal(loop_new("test", &loop), 0);
    for (unsigned i = 0; i < TOPOLOGIES; i++) {
        struct world w;

        make_world(&w);
        unsigned members = rand_u32() & rand_below(1u << w.count);
        int best = best_score(&w, members);

        check_repair(&w, members, best);
        exact += check_growth(&w, loop, best);
        topology_release(&w.topology);
    }
    assert_in_range(exact, TOPOLOGIES / 4, TOPOLOGIES * 3 / 4);
    loop_free(loop);
}

/* Whether some exact placement has these servers, and otherwise only servers that are down.  With present 0: any `least` that are
 * up. */
static bool can_be_completed(const struct world *w, unsigned present, unsigned down, int least)
{
    for (unsigned set = 1; set < 1u << w->count; set++)
        if ((present != 0 ? (set & ~down) == present : __builtin_popcount(set & ~down) >= least) &&
            __builtin_popcount(set) == (int)replica_placement_copies(w->rp) && score(w, set, 0) != 0)
            return true;
    return false;
}

static void a_degraded_volume_can_be_completed_by_the_absent_servers(void **)
{
    struct loop *loop;
    unsigned degraded = 0;

    rand_seed_for_tests(SEED);
    assert_int_equal(loop_new("test", &loop), 0);
    for (unsigned i = 0; i < TOPOLOGIES; i++) {
        struct world w;
        struct fsm fsm = {.min_replicas = i % 2 == 0 ? MIN_REPLICAS_MAJORITY : MIN_REPLICAS_ONE};
        struct grower g = {.loop = loop, .topology = &w.topology, .fsm = &fsm};
        struct data_node *chosen[GROWTH_REPLICAS_MAX];
        uint32_t count = 0;

        make_world(&w);
        unsigned down = rand_below(1u << w.count);
        uint32_t wanted = replica_placement_copies(w.rp), required = min_replicas_required(fsm.min_replicas, wanted);

        for (unsigned k = 0; k < w.count; k++) {
            w.nodes[k]->keeps_sets = w.nodes[k]->attends = true;
            if ((down >> k & 1) != 0)
                topology_node_down(&w.topology, w.nodes[k]);
        }
        bool placed = volume_growth_place_degraded(&g, w.rp, DISK_TYPE_HDD, &(struct placement_filter){0}, chosen, &count);

        assert_int_equal(placed, required < wanted && can_be_completed(&w, 0, down, (int)required));
        assert_true(!placed || (count >= required && can_be_completed(&w, bits_of(chosen, count), down, 0)));
        degraded += placed && count < wanted;
        topology_release(&w.topology);
    }
    assert_true(degraded > TOPOLOGIES / 50);
    loop_free(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(volumes_are_created_and_repaired_as_well_as_possible),
        cmocka_unit_test(a_degraded_volume_can_be_completed_by_the_absent_servers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
