/* Sends the vacuum policy, on their heartbeat streams, to servers that vacuum by themselves.  Runs on the master's loop. */
#ifndef DFS_MASTER_VACUUM_VACUUM_POLICY_H
#define DFS_MASTER_VACUUM_VACUUM_POLICY_H

#include "net/pb/master.pb-c.h"

struct data_node;
struct topo_volume;
struct vacuums;

/* Whether the volume has enough replicas online to be vacuumed: all of them, or as many as -minReplicas requires if it accepts
 * degraded writes.  The members of such a set keep the tombstones that an absent member lacks (volume/repair/DESIGN.md). */
bool vacuum_has_enough_replicas(const struct topo_volume *v);

/* After each heartbeat of that server: records its results, and sends the policy if that is due. */
void vacuum_policy_heartbeat(struct vacuums *vacuums, struct data_node *n, const MasterPb__Heartbeat *hb);
/* Enables or disables periodic vacuums, here and on all servers, while this master is the leader. */
void vacuum_policy_enable(struct vacuums *vacuums, bool yes);

#endif
