/* Applies the rules of shard sets to a volume that is being reviewed.  Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_SHARD_REVIEW_H
#define DFS_MASTER_SETS_SHARD_REVIEW_H

#include "master/sets/rules.h"

/* Call when rules_judge() has decided on no change.  Queues at most one change, orders the removal of released shards, and adds
 * orders for replicas to `orders`.  Returns whether it has queued a change. */
bool shard_review(struct controller *controller, const struct set_view *s, struct decision *orders);
/* The shard_watch_fn of the Raft log; arg is the controller. */
void shard_review_on_change(void *arg, const struct shard_record *before, const struct shard_record *after);
/* Indexes and touches all shard sets, when the controller becomes active. */
void shard_review_all(struct controller *controller);

#endif
