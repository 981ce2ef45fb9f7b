/* Findings and metrics about the journals' use of SSDs (-journalDir).  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_JOURNAL_DIR_HEALTH_H
#define DFS_MASTER_HEALTH_JOURNAL_DIR_HEALTH_H

#include "master/health/cluster_findings.h"

/* Adds the findings.  Only on the leader. */
void check_journal_dirs(const struct cluster_check *e);
/* Appends the metrics.  Only on the leader. */
void journal_dir_metrics(struct master_server *m, struct text_buffer *out);

#endif
