/* How the cluster is: one list of findings, made anew every second from the group, the census of the copies, and what the volume
 * servers have found of themselves.  Every master makes one; only the leader's knows what is being repaired.  Belongs to the
 * master's loop. */
#ifndef DFS_MASTER_HEALTH_HEALTH_H
#define DFS_MASTER_HEALTH_HEALTH_H

#include "net/health/findings.h"

struct master_server;

/* Never NULL; good for the present step of the loop. */
const struct findings *health_findings(const struct master_server *m);

#endif
