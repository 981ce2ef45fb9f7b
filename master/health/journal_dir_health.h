/* Findings and metrics about the journals' use of SSDs (-journalDir).  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_JOURNAL_DIR_HEALTH_H
#define DFS_MASTER_HEALTH_JOURNAL_DIR_HEALTH_H

#include "master/health/cluster_findings.h"

struct journal_view;

/* A volume that no server has, and without which the journal cannot be opened; or 0. */
uint32_t journal_lost_tail_volume(struct monitor *monitor, const struct journal_view *view);
/* Whether a journal lacks such a volume, or the registers are too outdated to tell.  Only on the leader. */
bool journals_may_lack_records(struct monitor *monitor);
/* Adds the findings.  Only on the leader. */
void check_journal_dirs(const struct cluster_check *check);
/* Appends the metrics.  Only on the leader. */
void journal_dir_metrics(struct monitor *monitor, struct text_buffer *out);
/* Whether advice may assume that the volumes which are missing were lost with the journal directories, because every server has
 * reported its volumes and no fault.  Call it after check_servers(). */
bool journal_dirs_may_be_lost(const struct cluster_check *check);

#endif
