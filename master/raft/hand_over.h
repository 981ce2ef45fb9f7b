/* Applies the rule of succession.h to this master.  Runs on the Raft thread. */
#ifndef DFS_MASTER_RAFT_HAND_OVER_H
#define DFS_MASTER_RAFT_HAND_OVER_H

#include "master/raft/reconfig.h"

/* Call it at each step in which no request of reconfig.h is in progress.  Returns whether it has filled in *transfer, which is then
 * to be executed. */
bool hand_over_step(struct node *n, struct reconfig *transfer);

#endif
