/* Shows virtual disks in the findings, in the metrics and on the web page.  Only the leader knows their leases and their holders'
 * reports.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_VDISK_HEALTH_H
#define DFS_MASTER_HEALTH_VDISK_HEALTH_H

#include "master/health/cluster_findings.h"
#include "net/page/table.h"

/* Fills check->out->vdisks, and reports a needed rebuild, waiting disks, ended leases and single replicas.  Only on the leader. */
void check_vdisks(const struct cluster_check *check);
/* Appends nothing on a follower. */
void vdisk_metrics(const struct monitor *monitor, struct text_buffer *out);
/* Builds the table, which the caller releases.  Leaves *out unchanged if the cluster does not use disks. */
void page_table_of_vdisks(const struct monitor *monitor, const struct view *view, struct table *out);

#endif
