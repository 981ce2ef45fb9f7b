/* Shows the S3 service in the findings and in the metrics.  Only the leader knows the leases of the partitions and
 * their holders' reports.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_S3_HEALTH_H
#define DFS_MASTER_HEALTH_S3_HEALTH_H

#include "master/health/cluster_findings.h"

/* Fills check->out->s3 and reports its problems, but leaves a needed rebuild to check_vdisks().  `before` is the summary of the
 * previous check.  Only on the leader. */
void check_s3(const struct cluster_check *check, const struct s3_summary *before);
/* Appends nothing on a follower, or if the cluster has no partitions. */
void s3_cluster_metrics(const struct monitor *monitor, struct text_buffer *out);
/* Adds to a finding what open multipart uploads take, if anything, in which bucket, and the command that aborts them. */
void s3_say_uploads(const struct cluster_check *check, struct finding *f);

#endif
