/* The health of the cluster: one list of findings, built from the Raft cluster, the planner's counts of replicas, a dry run of
 * assigns, and the volume servers' own findings.  It is rebuilt twice a second and whenever it is read.  After a change of the
 * servers or the leader, the verdict is not "fine" until every source has reported again.  A follower shows the leader's list,
 * and its own only while it has none that is newer than the last change.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_HEALTH_H
#define DFS_MASTER_HEALTH_HEALTH_H

#include "net/health/findings.h"

struct cluster_check;
struct health;
struct http_params;
struct http_req;
struct load_sources;
struct mirror_reports;
struct monitor;
struct text_buffer;

/* Call after the planner exists.  DFS_ENOMEM. */
int health_new(struct monitor *monitor, struct health **out);
/* Serves the requests that wait, before the HTTP servers are freed.  NULL is allowed. */
void health_stop(struct health *h);
/* When the calls of the master's HTTP client have ended.  NULL is allowed. */
void health_free(struct health *h);
/* Adds the samples named dfs_cluster_*. */
void health_metrics(struct monitor *monitor, struct text_buffer *out);

/* Never NULL; valid for the current step of the loop. */
const struct findings *health_findings(const struct monitor *monitor);
/* Whether this master has run for less than a minute, and has not yet seen the cluster complete its start. */
bool health_is_starting(const struct monitor *monitor);
/* Reports the findings of one check of cluster_findings.h, as this master sees them now.  /cluster/status is built from this. */
void health_report(const struct monitor *monitor, void (*find)(const struct cluster_check *check), const struct reporter *reporter);
/* The load reports of the servers and gateways.  They live as long as the master. */
struct load_sources *health_load(const struct monitor *monitor);
/* The reports of the mirrors, for a caller that changes them. */
struct mirror_reports *health_mirrors(const struct monitor *monitor);
/* Takes the verdict in the parameters of /gateway/report.  DFS_EINVAL. */
int health_take_gateway_report(const struct monitor *monitor, const struct http_params *params);
/* Whether this master is a follower that has a current list of the leader, and no problem of its own to add to it. */
bool health_agrees_with_leader(const struct monitor *monitor);
/* The gateways' traffic that this master has copied from leaders while it followed them.  It lives as long as the master. */
const struct traffic *health_copied_traffic(const struct monitor *monitor, enum interface interface);
/* A volume server has joined or left, or the leader has changed: earlier reports no longer count. */
void health_invalidate(struct monitor *monitor);
/* For a request that shows the findings: calls serve(r), at once or later, unless the client has gone.  A follower first fetches
 * the leader's list, and waits half a second at most for it. */
void health_serve(struct monitor *monitor, struct http_req *r, void (*serve)(struct http_req *r));

#endif
