/* Batches changes of sets for the Raft log.  The changes of one loop step share entries of a few hundred each, and one
 * flush.  A volume has at most one change in flight.  Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_CHANGES_H
#define DFS_MASTER_SETS_CHANGES_H

#include "master/sets/rules.h"
#include "master/sets/soft_state.h"

/* The limit of entries in flight, so that id allocation does not wait behind a million sets. */
#define CHANGES_BATCHES_MAX 32u

/* Queues a change.  The volume is touched (soft_state.h) once it is committed.  DFS_EBUSY, DFS_ENOSPC, DFS_ENOMEM. */
int changes_add(struct controller *controller, const struct set_view *s, const struct decision *decision);
/* The same for a shard set, which has its next generation, or 0 to be erased. */
int changes_add_shard_set(struct controller *controller, const struct shard_record *after);
/* Proposes what was added. */
void changes_propose(struct controller *controller);
/* Proposes the failed batches again. */
void changes_retry(struct controller *controller);
/* Checks that exactly the volumes and the OUTs of the batches are marked as in flight.  Linear in the number of volumes. */
void changes_verify(const struct controller *controller);
/* Drops all batches at the end of a leader epoch. */
void changes_abandon(struct controller *controller);

#endif
