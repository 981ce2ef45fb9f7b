/* Creates the state directory of a master for a cluster that is restored from a backup. */
#ifndef DFS_MASTER_RESTORE_SEED_H
#define DFS_MASTER_RESTORE_SEED_H

#include "master/raft/fsm_policies.h"

/* Writes a state whose ids continue above these, with a safety margin (safety_margin.h), and the policies that the master
 * imports at its first start.  A directory of that cluster is left unchanged.  Blocks, and logs failures.  DFS_EEXIST: it belongs
 * to another cluster; DFS_EBUSY: a master uses it. */
int master_seed(const char *dir, const char *cluster_id, uint64_t key_high_water, uint32_t max_volume_id,
                const struct fsm_policies *policies);

#endif
