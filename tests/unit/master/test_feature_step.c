/* The step to the latest feature version: its entries, and the masters beside which it is not taken. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/raft/feature_step.h"
#include "needle/check.h"
#include "net/sys/loop.h"

#define OWN_CLUSTER 7u
#define TOO_OLD     FEATURE_PLACEMENT

static void only_disks_that_were_never_balanced_lose_the_setting(void **)
{
    static const struct {
        uint32_t feature_version, max_volume_id, locations, entries;
    } rows[] = {
        {FEATURE_STATE_FILE, 0, 2, 1},  {FEATURE_STATE_FILE, 5, 1, 2}, {FEATURE_STATE_FILE, 5, 2, 3},
        {FEATURE_MULTI_VOTER, 5, 2, 3}, {FEATURE_SETS, 5, 2, 1},       {FEATURE_REQUIRED, 5, 2, 0},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fsm before = {.feature_version = rows[i].feature_version,
                             .ids.max_volume_id = rows[i].max_volume_id,
                             .location_count = rows[i].locations,
                             .balance.mode = BALANCE_MODE_ON};
        struct entry entries[FEATURE_STEP_ENTRIES_MAX];

        assert_int_equal(feature_step_entries(&before, entries), rows[i].entries);
        /* A leader that fails midway must leave the rest to the next one. */
        if (rows[i].entries > 0)
            assert_int_equal(entries[rows[i].entries - 1].op, ENTRY_FEATURE);
    }
}

struct other_master {
    uint32_t understood, feature_version;
    uint64_t raft_cluster_id;
    bool is_up;
};

static bool halts_beside(uint32_t feature_version, const struct other_master others[2])
{
    struct node n = {.phase = NODE_ASKING, .raftlog.raft_cluster_id = OWN_CLUSTER};
    struct peer peers[2] = {0};

    n.consensus.state.feature_version = feature_version;
    assert_int_equal(loop_new("test", &n.loop), 0);
    peers_init(&n.peers, &n.options, n.loop, NULL, NULL);
    for (size_t i = 0; i < ARRAY_LEN(peers); i++) {
        struct peer *p = &peers[i];

        p->peers = &n.peers;
        p->in = others[i].is_up ? (struct link *)p : NULL; /* it is only compared with NULL */
        p->heard_ms = loop_now_ms(n.loop);
        p->status.understood = others[i].understood;
        p->status.feature_version = others[i].feature_version;
        p->status.raft_cluster_id = others[i].raft_cluster_id;
        TAILQ_INSERT_TAIL(&n.peers.all, p, entry);
    }
    feature_step_take(&n);
    loop_free(n.loop);
    return n.phase == NODE_HALTED;
}

static void it_halts_only_beside_a_running_master_that_cannot_follow(void **)
{
    const struct other_master old = {TOO_OLD, FEATURE_SETS, OWN_CLUSTER, true};
    const struct other_master stopped = {TOO_OLD, FEATURE_SETS, OWN_CLUSTER, false};
    const struct other_master foreign = {TOO_OLD, FEATURE_SETS, OWN_CLUSTER + 1, true};
    const struct other_master previous = {FEATURE_REQUIRED, FEATURE_SETS, OWN_CLUSTER, true};
    const struct other_master ahead = {FEATURE_REQUIRED, FEATURE_REQUIRED, OWN_CLUSTER, true};

    assert_true(halts_beside(FEATURE_SETS, (struct other_master[]){old, previous}));
    assert_false(halts_beside(FEATURE_SETS, (struct other_master[]){stopped, previous}));
    assert_false(halts_beside(FEATURE_SETS, (struct other_master[]){foreign, previous}));
    assert_false(halts_beside(FEATURE_SETS, (struct other_master[]){old, ahead}));
    assert_false(halts_beside(FEATURE_REQUIRED, (struct other_master[]){old, old}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_disks_that_were_never_balanced_lose_the_setting),
        cmocka_unit_test(it_halts_only_beside_a_running_master_that_cannot_follow),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
