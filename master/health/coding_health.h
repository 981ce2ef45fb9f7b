/* What the master reports about erasure coding: findings, status, page and metrics.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_CODING_HEALTH_H
#define DFS_MASTER_HEALTH_CODING_HEALTH_H

#include "master/health/cluster_findings.h"

/* Reports unreadable and degraded coded volumes, misplaced and unknown shards, and the encodes and decodes that are left. */
void check_coding(const struct cluster_check *check);
/* Whether a coded volume is unreadable, or a shard can be neither rebuilt nor moved. */
bool coding_needs_operator(const struct coding *c);
/* Reports the sentence on all coded volumes, if there are any. */
void coding_say_summary(const struct coding *c, const struct reporter *reporter);
/* Each writes nothing unless this master is the leader and the cluster has used erasure coding. */
void coding_status_json(const struct coding *c, struct jsonw *w);
void coding_status_page(const struct monitor *monitor, struct text_buffer *out);
void coding_metrics(const struct monitor *monitor, struct text_buffer *out);

#endif
