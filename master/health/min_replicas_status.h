/* Shows the cluster's -minReplicas, and what keeps it from taking effect.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_MIN_REPLICAS_STATUS_H
#define DFS_MASTER_HEALTH_MIN_REPLICAS_STATUS_H

#include "net/health/findings.h"

struct monitor;
struct raft_cluster;
struct text_buffer;

/* Reports the value and its meaning in one sentence. */
void min_replicas_say(const struct monitor *monitor, const struct reporter *reporter);
/* Stores the value in the list, and adds findings about masters that are configured differently and about servers that do not
 * support it.  They are only notes, because a rolling restart passes through these states and must not wait for their end. */
void min_replicas_check(struct monitor *monitor, struct findings *out);
/* Appends the gauge dfs_master_min_replicas. */
void min_replicas_metrics(const struct raft_cluster *raft, struct text_buffer *out);

#endif
