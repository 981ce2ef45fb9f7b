/* How the cluster is: one list of findings, made anew every second from the group, the census of the copies, and what the volume
 * servers have found of themselves.  A follower shows the leader's list, and makes its own only while it gets none.  Belongs to the
 * master's loop. */
#ifndef DFS_MASTER_HEALTH_HEALTH_H
#define DFS_MASTER_HEALTH_HEALTH_H

#include "net/health/findings.h"

struct health;
struct master_server;
struct metric_text;

/* After the planner.  DFS_ENOMEM. */
int health_new(struct master_server *m, struct health **out);
/* When the calls of the master's HTTP client have ended.  NULL is allowed. */
void health_free(struct health *h);
/* Adds the samples named dfs_cluster_*. */
void health_metrics(const struct master_server *m, struct metric_text *out);

/* Never NULL; good for the present step of the loop. */
const struct findings *health_findings(const struct master_server *m);

#endif
