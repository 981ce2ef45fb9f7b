/* An operator's word that the current replicas of a volume are lost: an older one counts from now on, or the volume is written off.
 * Runs on the master's loop; for a planner that is ready. */
#ifndef DFS_MASTER_REPAIR_ACCEPT_H
#define DFS_MASTER_REPAIR_ACCEPT_H

#include "master/repair/planner.h"

/* In the place of a server. */
#define ACCEPT_NONE "none"

/* Without `apply` it says what may be missing or back afterwards.  With it, it returns DFS_EAGAIN until the log has the change:
 * call it again.  DFS_ENOTFOUND, DFS_EDENIED, DFS_ENOSPC, DFS_ENOMEM.  Each result comes with a sentence. */
int accept_replica(struct repair *r, uint32_t volume_id, const char *url, bool apply, const struct reporter *s);

#endif
