/* What histograms have counted up to one moment.  The difference of two tallies tells of the time between them.  Any thread. */
#ifndef DFS_NET_METRIC_TALLY_H
#define DFS_NET_METRIC_TALLY_H

#include "net/metrics.h"

/* Zeroed, it is empty. */
struct histogram_snapshot {
    uint64_t bucket[METRICS_BUCKETS + 1];
    uint64_t count, sum_ns;
};

/* Adds all that the histogram has observed. */
void histogram_snapshot_add(struct histogram_snapshot *t, const struct metric_histogram *h);
/* What came after `then`, an earlier tally of the same histograms. */
struct histogram_snapshot histogram_snapshot_since(const struct histogram_snapshot *now, const struct histogram_snapshot *then);
/* As metric_quantile_ns(). */
uint64_t histogram_snapshot_quantile_ns(const struct histogram_snapshot *t, double q);

#endif
