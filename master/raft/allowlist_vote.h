/* Chooses the cluster's allowlist (net/auth/allowlist.h), and puts it into effect on this master.
 *
 * A master's own list is its vote.  The leader takes the list that most masters have, or, while all are up, the only one that any
 * has.  Otherwise the list in the Raft log stays.  If the log has none, because it is new or was lost, the leader takes one that a
 * master still knows, so that a recovery opens nothing.  The other masters take what the leader tells them, and until then what
 * their log had at the start.  master/heartbeat/allowlist_spread.h stores the choice, and tells the volume servers.
 *
 * Raft thread; internal to this directory. */
#ifndef DFS_MASTER_RAFT_ALLOWLIST_VOTE_H
#define DFS_MASTER_RAFT_ALLOWLIST_VOTE_H

#include "master/raft/node.h"

/* Call it after each step, before the view is made and the status is sent. */
void allowlist_vote_step(struct node *n);
/* Whether that member is up, and has an own list that is not the cluster's. */
bool allowlist_vote_differs(const struct node *n, const struct member *m);

#endif
