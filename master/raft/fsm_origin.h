/* How a cluster's replicated state has begun.  Any thread. */
#ifndef DFS_MASTER_RAFT_FSM_ORIGIN_H
#define DFS_MASTER_RAFT_FSM_ORIGIN_H

#include "master/raft/fsm.h"

/* Whether `dfs restore` has written the first state. */
static inline bool cluster_is_restored(const struct fsm *state)
{
    return state->location_count > 0 && fsm_location_is_backup(&state->locations[0]);
}

#endif
