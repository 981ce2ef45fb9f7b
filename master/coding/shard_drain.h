/* Checks whether the shards of a server or a disk have somewhere to go, before its drain begins.  The drain itself is part of
 * shard_repair.h.  Runs on the leader's loop, and only while planner_ready(). */
#ifndef DFS_MASTER_CODING_SHARD_DRAIN_H
#define DFS_MASTER_CODING_SHARD_DRAIN_H

#include "master/coding/coding_state.h"

/* Examines the first few hundred shards in one directory of the server, or with DIR_NONE in all.  If one of them has no other
 * directory, it reports why and returns false.  The shards of a server that is NULL or down are not examined. */
bool shard_drain_is_possible(const struct coding *c, const struct data_node *n, uint32_t dir, const struct reporter *reporter);
/* Reports how many shards would move, if any would. */
void shard_drain_say_dry_run(const struct coding *c, const struct data_node *n, uint32_t dir, const struct reporter *reporter);
/* All checks of `dfs volume drain`: that one, and drain_is_possible() for the replicas.  The planner must be ready. */
bool server_drain_is_possible(struct coding *c, const char *url, const struct reporter *reporter);

#endif
