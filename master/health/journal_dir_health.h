/* Findings and metrics about the journals' use of SSDs (-journalDir).  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_JOURNAL_DIR_HEALTH_H
#define DFS_MASTER_HEALTH_JOURNAL_DIR_HEALTH_H

#include "master/health/cluster_findings.h"

/* The advice that replaces `dfs volume accept` while journal_dirs_have_fault(). */
#define JOURNAL_DIR_FAULT_ADVICE                                                                                                   \
    "A -journalDir that is full or out of service may have a current replica, so fix that first. If its SSD is lost, replace it "  \
    "or remove the option, and restart that server."

/* Whether an online volume server reports that its journal directory is full or out of service. */
bool journal_dirs_have_fault(const struct master_server *m);
/* Whether the volume is unavailable and could be in such a directory.  Only on a leader whose planner is ready. */
bool faulty_journal_dir_may_hold(struct master_server *m, uint32_t volume_id);
/* Adds the findings.  Only on the leader. */
void check_journal_dirs(const struct cluster_check *e);
/* Appends the metrics.  Only on the leader. */
void journal_dir_metrics(struct master_server *m, struct text_buffer *out);

#endif
