/* Compares the clocks of the masters (net/clock/CLOCKS.md).  Internal to this directory; runs on the Raft thread. */
#ifndef DFS_MASTER_RAFT_CLOCK_VOTE_H
#define DFS_MASTER_RAFT_CLOCK_VOTE_H

#include "master/raft/node.h"

/* Lets the guard count the masters' clocks, if a majority of them is up.  Call it at every tick. */
void clock_vote_step(const struct node *n);
/* Adds a notice for each master, including this one, whose system clock is wrong, unless it is the only one. */
void clock_vote_add_notices(const struct node *n, struct raft_view *v);

#endif
