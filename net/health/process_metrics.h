/* The series that describe a process rather than a daemon: Prometheus's standard process_* and SeaweedFS_build_info. */
#ifndef DFS_NET_HEALTH_PROCESS_METRICS_H
#define DFS_NET_HEALTH_PROCESS_METRICS_H

#include "net/metrics.h"

/* Appends them.  A response must contain them only once.  Any thread; never waits for a disk. */
void process_metrics(struct text_buffer *out);

#endif
