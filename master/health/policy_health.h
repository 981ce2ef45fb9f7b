/* Findings and metrics about the collections' quotas and ttls.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_POLICY_HEALTH_H
#define DFS_MASTER_HEALTH_POLICY_HEALTH_H

#include "master/health/cluster_findings.h"

/* On the leader: reports quotas that are reached or nearly reached, expired volumes that cannot be deleted, derived collections
 * without a policy, and cold disk types that no server has. */
void check_policies(const struct cluster_check *check);
/* Only the leader writes series. */
void policy_metrics(struct monitor *monitor, struct text_buffer *out);

#endif
