/* Shows the S3 service on the master's web page.  Only the leader has the holders' reports.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_S3_PAGE_H
#define DFS_MASTER_HEALTH_S3_PAGE_H

#include "master/health/page_tables.h"

/* Builds the table, which the caller releases.  Leaves *out unchanged if the cluster has no partitions.  `collections` is
 * complete. */
void page_table_of_buckets(const struct monitor *monitor, const struct view *view, const struct collection_table *collections,
                           struct table *out);
/* Appends the sections about gateways and partitions, unless the cluster has no partitions. */
void s3_cluster_page(const struct monitor *monitor, const struct view *view, struct text_buffer *out);

#endif
