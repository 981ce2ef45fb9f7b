/* `-defaultReplication auto`: a new cluster keeps one replica until three fit on different hosts, and three from then on.  Their
 * placement follows the racks, and is in the Raft log (DESIGN.md).
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_POLICY_DEFAULT_REPLICATION_H
#define DFS_MASTER_POLICY_DEFAULT_REPLICATION_H

#include "master/raft/fsm_replication.h"

struct policies;

/* The stage, if this master's option is `auto`, and otherwise REPLICATION_UNMANAGED. */
enum replication_stage default_replication_stage(const struct policies *policies);
/* Whether the raise follows a change of the placement alone.  What has fewer than three replicas has then asked for that. */
bool default_replication_only_moves(const struct policies *policies);
/* The safest placement of so many replicas, two or three, for which the servers of dfs have a slot now.  000 if there is none. */
struct replica_placement default_replication_that_fits(struct policies *policies, unsigned replicas);
/* Whether the data is being converted to a new default, and this is a placement of as many replicas that the racks do not allow. */
bool default_replication_replaces(const struct policies *policies, struct replica_placement rp);
/* Whether a new volume should wait, because the default is about to change. */
bool default_replication_is_imminent(const struct policies *policies);
/* On the leader, chooses the value if that is due.  Call it every MASTER_SWEEP_MS, and before a growth. */
void default_replication_update(struct policies *policies);
/* Reports, in the stage REPLICATION_RAISING, that all data has the chosen replication. */
void default_replication_end_raise(struct policies *policies);

#endif
