/* The tasks that a worker runs for a volume. Each takes an open pair, blocks, and reports success to sets.h. Errors: pair.h. */
#ifndef DFS_VOLUME_REPAIR_TASKS_H
#define DFS_VOLUME_REPAIR_TASKS_H

#include "volume/repair/pair.h"

#define REPLICA_STATE(name) DFS_PB__REPLICA_STATE__REPLICA_##name

/* Computes a digest that is unknown or suspect. */
int task_sum(struct pair *p);
/* Verifies a newly opened in-sync member: it fetches what its peers have, or steps down if it comes from a backup. */
int task_check(struct pair *p);
/* Reconciles an in-sync member with its peers after a round has found a difference. */
int task_reconcile(struct pair *p);
/* Makes a backfilling member equal to an in-sync one, and asks the leader to mark it IN. */
int task_backfill(struct pair *p);

#endif
