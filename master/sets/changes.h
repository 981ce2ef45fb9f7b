/* Changes of sets on their way into the log.  Those of one step go together, some hundreds in an entry, and are flushed together.
 * A volume has one at a time.  Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_CHANGES_H
#define DFS_MASTER_SETS_CHANGES_H

#include "master/sets/rules.h"
#include "master/sets/soft_state.h"

/* Entries on their way: ids must not wait behind a million sets. */
#define CHANGES_BATCHES_MAX 32u

/* The volume is touched when the log has it.  DFS_EBUSY, DFS_ENOSPC, DFS_ENOMEM. */
int changes_add(struct controller *k, const struct set_view *s, const struct decision *v);
/* Proposes what was added. */
void changes_propose(struct controller *k);
/* Proposes again what the disks did not take. */
void changes_retry(struct controller *k);
/* The leader epoch is over. */
void changes_abandon(struct controller *k);

#endif
