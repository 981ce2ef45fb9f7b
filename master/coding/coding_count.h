/* The first pass of a round of the coding planner: counts each volume, and lists those that may need a step.
 *
 * Runs on the leader's loop. */
#ifndef DFS_MASTER_CODING_CODING_COUNT_H
#define DFS_MASTER_CODING_CODING_COUNT_H

#include "master/coding/coding_state.h"

/* The counts of one volume as it is now.  Reports to `waits` why its encode or decode is stuck, and stores in *is_stuck whether it
 * is. */
struct coding_counts coding_count_of(const struct coding *c, const struct coded_volume *v, const struct reporter *waits,
                                     bool *is_stuck);
/* Adds the volume to the round's counts and to the load of its servers. */
void coding_count_volume(struct coding *c, uint32_t volume_id);
/* Tells replica repair how many shards each drain still has to move.  Call it after the round's last step. */
void coding_count_drains(struct coding *c);

#endif
