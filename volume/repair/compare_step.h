/* One step of a comparison on this server's copy.  The member that compares and its sisters go through the same code. */
#ifndef DFS_VOLUME_REPAIR_COMPARE_STEP_H
#define DFS_VOLUME_REPAIR_COMPARE_STEP_H

#include "volume/repair/state.h"
#include "volume/repair/wire.h"

#define STEP(name) DFS_PB__COMPARE_STEP__STEP_##name
#define OUTCOME(name) DFS_PB__COMPARE_OUTCOME__OUTCOME_##name

/* A question with these fields. */
DfsPb__CompareQuestion compare_step_request(uint32_t volume_id, uint32_t generation, DfsPb__CompareStep step,
                                            uint64_t watermark_ns);
/* Takes the step and says how the copy stands afterwards.  member: the sister that asks, or NULL.  Blocks. */
void compare_step_run(struct repairer *m, const char *member, const DfsPb__CompareQuestion *q, DfsPb__CopyStanding *out);
/* Where the sister at that "host:port" stands in the view; view->count: nowhere. */
uint32_t compare_peer_index(const struct set_view *view, const char *member);

/* The latest of its times. */
static inline uint64_t compare_latest_ns(const DfsPb__CopyStanding *s)
{
    return max_u64(s->newest_ns, max_u64(s->agreed_ns, s->forgot_ns));
}

/* Whether the sister has dropped tombstones that the copy may never have had. */
static inline bool compare_misses_tombstones(const DfsPb__CopyStanding *copy, const DfsPb__CopyStanding *peer)
{
    return copy->agreed_ns < min_u64(peer->agreed_ns, peer->forgot_ns);
}

#endif
