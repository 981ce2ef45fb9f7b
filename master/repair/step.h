/* Takes the next repair step for one volume: starts a backfill, retires a replica, or waits.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_STEP_H
#define DFS_MASTER_REPAIR_STEP_H

#include "master/repair/planner.h"

#define MASS_FAILURE_GUARD_MS 3600000u

/* v must have a serving full member.  Returns the traits that only the attempt reveals; reasons go into `blocked`. */
unsigned step_take(struct repair *r, struct work_item *item, const struct condition *condition, struct stats_examples *blocked);

#endif
