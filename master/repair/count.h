/* The first half of a round: volumes are counted into the statistics and against their servers, and what is new of a server goes
 * into the history.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_COUNT_H
#define DFS_MASTER_REPAIR_COUNT_H

#include "master/repair/planner.h"

/* Begins each server's tally.  True: one has begun to take replicas or to be drained, which may bear on volumes that are well. */
bool count_begin(struct repair *r);
/* Puts it on the work queue with its urgency, or takes it off. */
void count_volume(struct repair *r, uint32_t volume_id);
/* One more volume has these. */
void count_traits(struct repair_stats *c, unsigned traits);
/* All are counted. */
void count_end(struct repair *r);

#endif
