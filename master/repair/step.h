/* The next step for one volume: a replica is begun, one is retired, or it waits.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_STEP_H
#define DFS_MASTER_REPAIR_STEP_H

#include "master/repair/planner.h"

#define MASS_FAILURE_GUARD_MS 3600000u

/* v has a full member that serves.  Returns the traits that only trying shows; reasons go into the round's statistics. */
unsigned step_take(struct repair *r, struct work_item *c, const struct condition *v);

#endif
