/* Runs one step of a comparison on the local replica. The member that leads the comparison and its peers use the same code. */
#ifndef DFS_VOLUME_REPAIR_COMPARE_STEP_H
#define DFS_VOLUME_REPAIR_COMPARE_STEP_H

#include "volume/repair/state.h"
#include "volume/repair/wire.h"

#define STEP(name) DFS_PB__COMPARE_STEP__STEP_##name
#define OUTCOME(name) DFS_PB__COMPARE_OUTCOME__OUTCOME_##name

/* Builds the request for one step. */
DfsPb__Comparison compare_step_request(uint32_t volume_id, uint32_t generation, DfsPb__CompareStep step, uint64_t watermark_ns);
/* Runs the step and reports the resulting state of the replica. `member` is the calling peer, or NULL for this server. Blocks. */
void compare_step_run(struct repairer *repairer, const char *member, const DfsPb__Comparison *q, DfsPb__ReplicaStatus *out);
/* Returns the index in the view of the peer at that "host:port", or view->count if it is not a member. */
uint32_t compare_peer_index(const struct set_view *view, const char *member);

/* Returns the latest timestamp that the replica reported. */
static inline uint64_t compare_latest_ns(const DfsPb__ReplicaStatus *s)
{
    return max_u64(s->newest_ns, max_u64(s->agreed_ns, s->forgot_ns));
}

/* Whether the peer has dropped tombstones that the replica may never have received. */
static inline bool compare_misses_tombstones(const DfsPb__ReplicaStatus *copy, const DfsPb__ReplicaStatus *peer)
{
    return copy->agreed_ns < min_u64(peer->agreed_ns, peer->forgot_ns);
}

#endif
