/* The repair planner (master/repair/DESIGN.md).  On the leader it finds under-replicated, over-replicated and misplaced volumes,
 * and has the replica set controller create and retire replicas.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_REPAIR_H
#define DFS_MASTER_REPAIR_REPAIR_H

#include <stdbool.h>

struct master_server;
struct repair;

/* After the controller.  DFS_ENOMEM. */
int repair_new(struct master_server *m, struct repair **out);
/* When all calls to servers have ended, and before the topology is released.  NULL is allowed. */
void repair_free(struct repair *r);
/* The Raft cluster's view or state has changed; after controller_update(). */
void repair_update(struct repair *r);

#endif
