/* Changes of sets on their way into the log.  Those of one step go together, some hundreds in an entry, and are flushed together.
 * A volume has one at a time.  Internal to this folder; belongs to the master's loop. */
#ifndef DFS_MASTER_SETS_CHANGES_H
#define DFS_MASTER_SETS_CHANGES_H

#include "master/sets/ledger.h"
#include "master/sets/rules.h"

/* Entries on their way: ids must not wait behind a million sets. */
#define CHANGES_BATCHES_MAX 32u

/* The volume is touched when the log has it.  DFS_EBUSY, DFS_ENOSPC, DFS_ENOMEM. */
int changes_add(struct keeper *k, const struct survey *s, const struct verdict *v);
/* Proposes what was added. */
void changes_propose(struct keeper *k);
/* Proposes again what the disks did not take. */
void changes_retry(struct keeper *k);
/* The reign is over. */
void changes_abandon(struct keeper *k);

#endif
