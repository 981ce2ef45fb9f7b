/* Creates the state directory of a master for a cluster that is restored from a backup.  The state names every volume and journal
 * of the backup, so the masters wait for them however late their servers start. */
#ifndef DFS_MASTER_RESTORE_SEED_H
#define DFS_MASTER_RESTORE_SEED_H

#include "master/raft/fsm.h"

/* Records a volume that some server will report.  `replication` is a replica_placement_to_byte().  DFS_ENOMEM. */
int seed_add_volume(struct fsm *state, uint32_t volume_id, const char *collection, uint8_t replication);
/* Writes the state, in which the caller has set the cluster id, the highest key and volume id, and any volumes, journals and
 * policies.  It completes the state with a safety margin (safety_margin.h).  It replaces a state on which no master has
 * run.  Blocks, and logs failures.  DFS_EEXIST: a master has run in the directory; DFS_EBUSY: one is running. */
int seed_write(const char *dir, struct fsm *state);
/* Whether a master has run in the directory, or may have, because it cannot be read.  Also gives the cluster of its state, or "".
 * Blocks, and creates nothing in a directory without a state. */
bool seed_dir_is_used(const char *dir, char cluster_id[UUID_BYTES + 1]);

#endif
