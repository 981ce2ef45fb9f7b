/* The first half of a planner round: adds each volume to the statistics and to its servers' tallies, and records changes of
 * servers in the history.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_COUNT_H
#define DFS_MASTER_REPAIR_COUNT_H

#include "master/repair/planner.h"

/* Resets the servers' tallies.  Returns true if one has begun to accept replicas or to drain, which may affect healthy volumes. */
bool count_begin(struct repair *r);
/* Counts the volume, and puts it on the work queue with its urgency, or takes it off. */
void count_volume(struct repair *r, uint32_t volume_id);
/* Counts one more volume with these traits. */
void count_traits(struct repair_stats *c, unsigned traits);
/* Call when all volumes are counted. */
void count_end(struct repair *r);

#endif
