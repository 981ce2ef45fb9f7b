/* What histograms have counted up to one moment.  The difference of two tallies tells of the time between them.  Any thread. */
#ifndef DFS_NET_METRIC_TALLY_H
#define DFS_NET_METRIC_TALLY_H

#include "net/metrics.h"

/* Zeroed, it is empty. */
struct metric_tally {
    uint64_t bucket[METRICS_BUCKETS + 1];
    uint64_t count, sum_ns;
};

/* Adds all that the histogram has observed. */
void metric_tally_add(struct metric_tally *t, const struct metric_histogram *h);
/* What came after `then`, an earlier tally of the same histograms. */
struct metric_tally metric_tally_since(const struct metric_tally *now, const struct metric_tally *then);
/* As metric_quantile_ns(). */
uint64_t metric_tally_quantile_ns(const struct metric_tally *t, double q);

#endif
