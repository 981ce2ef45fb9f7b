/* Returns leadership to the data center that the operator prefers.
 *
 * Each master says in its status whether it is preferred, so nothing is stored, and masters of older versions simply are not.  A
 * preferred leader never hands over, so masters whose options disagree cannot pass leadership back and forth.  Any other leader
 * waits until a preferred master has been fit for LEADER_SITE_WAIT_MS without a break.  The wait doubles with each attempt, which
 * spares the cluster an election every minute if that master keeps failing as the leader.  Runs on the Raft thread. */
#ifndef DFS_MASTER_RAFT_LEADER_SITE_H
#define DFS_MASTER_RAFT_LEADER_SITE_H

#include "master/raft/node.h"

#define LEADER_SITE_WAIT_MS 30000u

/* Zeroed at first. */
struct leader_site {
    uint64_t candidate_id; /* the member that is being watched, or 0 */
    uint64_t fit_since_ms;
    uint64_t attempted_ms;
    uint32_t attempts;
};

/* Call it at each step.  Returns the master to which leadership is to be transferred now, or NULL. */
const struct peer *leader_site_step(struct leader_site *s, const struct node *n);

#endif
