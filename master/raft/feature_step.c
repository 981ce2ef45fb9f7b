/* Raises the feature version of an upgraded cluster. */
#include "master/raft/feature_step.h"

#include "net/previous_release.h"
#include "net/sys/log.h"

static_assert(FEATURE_REQUIRED == FEATURE_MACHINES,
              "the step waits for no master, so the previous release must support it: see Upgrades in DESIGN.md");

uint32_t feature_step_entries(const struct fsm *state, struct entry out[FEATURE_STEP_ENTRIES_MAX])
{
    bool has_volumes_without_sets = state->feature_version < FEATURE_SETS && state->ids.max_volume_id > 0;
    uint32_t count = 0;

    if (has_volumes_without_sets)
        out[count++] = ENTRY_MAY_LACK_SETS;
    /* Without sets a server's disks were never balanced, and an upgrade must not begin to move data. */
    if (has_volumes_without_sets && state->location_count > 1 && state->balance.mode == BALANCE_MODE_ON)
        out[count++] = ENTRY_BALANCE(BALANCE_FIELD_MODE, BALANCE_MODE_UNSET);
    if (state->feature_version < FEATURE_REQUIRED)
        out[count++] = (struct entry){.op = ENTRY_FEATURE, .feature_version = FEATURE_REQUIRED};
    return count;
}

/* A running master that the step would shut out.  NULL once any master has taken the step: then it is the old one that must go. */
static const struct peer *find_master_left_behind(const struct node *n)
{
    const struct peer *found = NULL;

    PEERS_EACH (p, &n->peers) {
        if (!node_is_with(n, p))
            continue;
        if (p->status.feature_version >= FEATURE_REQUIRED)
            return NULL;
        if (peer_status_is_too_old(&p->status))
            found = p;
    }
    return found;
}

static void propose(struct node *n)
{
    struct entry entries[FEATURE_STEP_ENTRIES_MAX];
    struct fsm state = {0};
    int rc = raftlog_replay(&n->raftlog, &state);
    uint32_t count = rc == 0 ? feature_step_entries(&state, entries) : 0;

    for (uint32_t i = 0; rc == 0 && i < count; i++)
        rc = consensus_propose(&n->consensus, &entries[i]);
    if (rc == 0 && count > 0)
        log_info("the masters move to feature version %d", FEATURE_REQUIRED);
    fsm_release(&state);
}

void feature_step_take(struct node *n)
{
    if (n->consensus.state.feature_version >= FEATURE_REQUIRED)
        return;
    const struct peer *old = find_master_left_behind(n);

    if (old != NULL)
        node_halt(n, NODE_HALTED,
                  "master %.100s runs a release before " PREVIOUS_RELEASE ", from which a running cluster cannot be upgraded: stop "
                  "all nodes, upgrade them, and start them again",
                  old->name);
    else if (node_runs(n) && consensus_serves(&n->consensus) && n->consensus.applied == raftlog_last(&n->raftlog))
        propose(n);
}
