/* The state of the replicas, for /cluster/status, the web page and /metrics.  Only the leader counts them; every master reports
 * what happened while it was the leader.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_REPLICA_STATUS_H
#define DFS_MASTER_HEALTH_REPLICA_STATUS_H

struct jsonw;
struct monitor;
struct text_buffer;

/* Writes the member "Copies" into an open object. */
void replica_status_json(const struct monitor *monitor, struct jsonw *w);
/* Each appends its part. */
void replica_status_page(const struct monitor *monitor, struct text_buffer *out);
void replica_status_metrics(const struct monitor *monitor, struct text_buffer *out);

/* Why the leader's planner is not ready. */
#define REPLICA_STATUS_NOT_READY "The leader is still counting the replicas."

#endif
