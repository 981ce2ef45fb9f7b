/* The folder of a master for a store that is restored from a backup. */
#ifndef DFS_MASTER_RAFT_SEED_H
#define DFS_MASTER_RAFT_SEED_H

#include <stdint.h>

/* Writes a state whose ids go on behind these, and behind what the lost store may have handed out since (caution.h).  A folder of
 * that cluster stays as it is.  Blocks, and logs why it fails.  DFS_EEXIST: it is another's; DFS_EBUSY: a master runs there. */
int master_seed(const char *dir, const char *cluster_id, uint64_t key_high_water, uint32_t max_volume_id);

#endif
