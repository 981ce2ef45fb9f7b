/* Reports on the snapshot plans of disks and file systems, from the summaries in their registers.  On the leader's loop. */
#ifndef DFS_MASTER_HEALTH_PLAN_HEALTH_H
#define DFS_MASTER_HEALTH_PLAN_HEALTH_H

#include "master/health/cluster_findings.h"
#include "net/text/text_buffer.h"

/* Reports a missed snapshot, and snapshots that keep more space than is free. */
void check_plans(const struct cluster_check *check);
/* Writes nothing on a follower, or in a cluster without plans. */
void plan_metrics(const struct monitor *monitor, struct text_buffer *out);

#endif
