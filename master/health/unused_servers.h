/* Finds the volume servers that are up but can get no data, and says why.  Runs on the leader's loop. */
#ifndef DFS_MASTER_HEALTH_UNUSED_SERVERS_H
#define DFS_MASTER_HEALTH_UNUSED_SERVERS_H

#include "master/health/cluster_findings.h"

/* Reports a line for each of the first few causes.  Servers that are being drained are left out. */
void unused_servers_report(struct monitor *monitor, const struct reporter *reporter);
/* Adds each of those lines as a note, unless there is a problem, which may be their cause. */
void check_unused_servers(const struct cluster_check *check);

#endif
