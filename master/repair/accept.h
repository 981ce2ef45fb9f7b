/* `dfs volume accept`: an operator declares the up-to-date replicas of a volume lost, and either an older replica becomes
 * authoritative or the volume is written off.  Runs on the master's loop; the planner must be ready. */
#ifndef DFS_MASTER_REPAIR_ACCEPT_H
#define DFS_MASTER_REPAIR_ACCEPT_H

#include "master/repair/planner.h"

/* Given instead of a server, to write the volume off. */
#define ACCEPT_NONE "none"

/* Without `apply`, reports what may be missing or reappear afterwards.  With it, returns DFS_EAGAIN until the change is
 * committed, and must be called again.  DFS_ENOTFOUND, DFS_EDENIED, DFS_ENOSPC, DFS_ENOMEM.  Every result is also reported to s. */
int accept_replica(struct repair *r, uint32_t volume_id, const char *url, bool apply, const struct reporter *s);

#endif
