/* Findings about the volume servers that are down, and about planned stops.  A rack or a data center whose servers are all
 * down has a finding too, which is the cause of theirs.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_OFFLINE_SERVERS_H
#define DFS_MASTER_HEALTH_OFFLINE_SERVERS_H

#include "master/health/cluster_findings.h"

/* Adds those findings. */
void check_offline_servers(const struct cluster_check *check);
/* Makes each rack or data center that check_offline_servers() has found lost the origin of the findings about its hosts.  Call it
 * in the same step of the loop, just before findings_group(). */
void offline_servers_claim_findings(const struct cluster_check *check);

#endif
