/* The findings about the machines that have the cluster's generated key.  On the leader's loop. */
#ifndef DFS_MASTER_HEALTH_MACHINE_HEALTH_H
#define DFS_MASTER_HEALTH_MACHINE_HEALTH_H

#include "master/health/cluster_findings.h"

/* Names the joins of the last day, and the processes that hold up a change of the key. */
void check_machines(const struct cluster_check *check);

#endif
