/* How a cluster's replicated state has begun.  Any thread. */
#ifndef DFS_MASTER_RAFT_FSM_ORIGIN_H
#define DFS_MASTER_RAFT_FSM_ORIGIN_H

#include "master/raft/fsm.h"

/* A release after 0.6.0 fixes seven digits of the id that it gives to a cluster: "xxxxxxxx-0df5-4001-...".  Unlike an entry of the
 * log, the id survives the snapshot of an older master, a recovery, and the loss of the masters' state. */
#define ORIGIN_MARK_AT     9u
#define ORIGIN_MARK        "0df5"
#define ORIGIN_REVISION_AT 15u
#define ORIGIN_REVISION    "001"
/* A release after 0.7.0 also fixes the next eight, because 0.7.0 must still find its own: "xxxxxxxx-0df5-4001-8df5-0002...". */
#define ORIGIN_SEQUEL_AT   19u
#define ORIGIN_SEQUEL      "8df5-0002"

/* Sets a random cluster id with those digits. */
static inline void cluster_id_generate(struct fsm_ids *ids)
{
    uuid_new(ids->cluster_id);
    memcpy(ids->cluster_id + ORIGIN_MARK_AT, ORIGIN_MARK, sizeof ORIGIN_MARK - 1);
    memcpy(ids->cluster_id + ORIGIN_REVISION_AT, ORIGIN_REVISION, sizeof ORIGIN_REVISION - 1);
    memcpy(ids->cluster_id + ORIGIN_SEQUEL_AT, ORIGIN_SEQUEL, sizeof ORIGIN_SEQUEL - 1);
}

/* Whether a release after 0.6.0 has created the cluster.  Any other must be able to go back to 0.6.0. */
static inline bool cluster_postdates_0_6_0(const struct fsm *state)
{
    const char *id = state->ids.cluster_id;

    return memcmp(id + ORIGIN_MARK_AT, ORIGIN_MARK, sizeof ORIGIN_MARK - 1) == 0 &&
           memcmp(id + ORIGIN_REVISION_AT, ORIGIN_REVISION, sizeof ORIGIN_REVISION - 1) == 0;
}

/* The same for 0.7.0. */
static inline bool cluster_postdates_0_7_0(const struct fsm *state)
{
    return cluster_postdates_0_6_0(state) &&
           memcmp(state->ids.cluster_id + ORIGIN_SEQUEL_AT, ORIGIN_SEQUEL, sizeof ORIGIN_SEQUEL - 1) == 0;
}

/* Whether `dfs restore` has written the first state. */
static inline bool cluster_is_restored(const struct fsm *state)
{
    return state->location_count > 0 && fsm_location_is_backup(&state->locations[0]);
}

#endif
