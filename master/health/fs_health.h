/* Shows the file systems in the findings, in the metrics and on the web page.  The masters know the name and the usage of one only
 * while a gateway holds its partition.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_FS_HEALTH_H
#define DFS_MASTER_HEALTH_FS_HEALTH_H

#include "master/health/cluster_findings.h"
#include "net/page/table.h"

struct journals;

/* Fills check->out->fs and reports its problems, but leaves a needed rebuild to check_vdisks().  `before` is the summary of the
 * previous check.  Only on the leader. */
void check_file_systems(const struct cluster_check *check, const struct fs_summary *before);
/* Appends nothing on a follower, or if the service has no partitions. */
void fs_cluster_metrics(const struct monitor *monitor, struct text_buffer *out);
/* Builds the table, which the caller releases.  Leaves *out unchanged if the cluster has no partitions. */
void page_table_of_file_systems(const struct monitor *monitor, const struct view *view, struct table *out);
/* The same for the subvolumes that the holders report. */
void page_table_of_subvolumes(const struct journals *journals, const struct view *view, struct table *out);

#endif
