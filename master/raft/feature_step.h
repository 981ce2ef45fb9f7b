/* The step that takes the state of an earlier release to FEATURE_REQUIRED.  No master leads before it is applied, so only later
 * features have to be asked for.  The previous release supports all of its entries.  Internal to this directory. */
#ifndef DFS_MASTER_RAFT_FEATURE_STEP_H
#define DFS_MASTER_RAFT_FEATURE_STEP_H

#include "master/raft/node.h"

#define FEATURE_STEP_ENTRIES_MAX 3u

/* Fills in the entries for a state that is not `brief`, and returns how many there are: 0 from FEATURE_REQUIRED on. */
uint32_t feature_step_entries(const struct fsm *state, struct entry out[FEATURE_STEP_ENTRIES_MAX]);
/* Has the elected one of several voters propose them.  An only voter has taken the step when it opened its log.  Halts a master
 * whose cluster still runs a release that cannot follow. */
void feature_step_take(struct node *n);

#endif
