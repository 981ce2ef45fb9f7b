/* The part of a balance that moves shards, by the same rule as for replicas.  Runs on the leader's loop. */
#ifndef DFS_MASTER_CODING_SHARD_BALANCE_H
#define DFS_MASTER_CODING_SHARD_BALANCE_H

#include "master/coding/coding_state.h"

/* The balancer starts and ends this part through these functions.  Running moves continue either way. */
extern const struct shard_balancer shard_balancer;

/* Whether shard_balance_describe() can be called now.  It cannot while a round is counting. */
bool shard_balance_can_plan(const struct coding *c);
/* Reports the moves with which a balance would begin, and returns their number. */
uint32_t shard_balance_describe(const struct coding *c, const struct reporter *reporter);

/* For a round: starts a move of one of the volume's shards if the balance needs it.  Returns whether it has. */
bool shard_balance_step(struct coding *c, const struct coded_volume *v);
/* Ends the balance if the round has found nothing to move. */
void shard_balance_end_round(struct coding *c);

#endif
