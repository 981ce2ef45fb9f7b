/* What a worker does for a volume.  Each gets an open pair, blocks, and tells the sets its success.  Errors: pair.h. */
#ifndef DFS_VOLUME_REPAIR_TASKS_H
#define DFS_VOLUME_REPAIR_TASKS_H

#include "volume/repair/pair.h"

#define COPY_STATE(name) DFS_PB__COPY_STATE__COPY_##name

/* Computes a digest that is unknown or doubted. */
int task_sum(struct pair *p);
/* A full member after its opening: gets what the other full members have, or resigns if it comes from a backup. */
int task_check(struct pair *p);
/* A full member that a round has found to differ: makes it equal with the others. */
int task_reconcile(struct pair *p);
/* A filling member: becomes what a full one is, and asks for IN. */
int task_backfill(struct pair *p);

#endif
