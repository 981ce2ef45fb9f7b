/* Counters and histograms, and the one writer of the Prometheus text format (0.0.4).
 *
 * A counter or histogram is zeroed memory inside its owner.  Counting is a relaxed atomic addition to a cell of the calling thread,
 * so the hot path shares no cache line.  Nothing is registered: each module writes its own metrics at every scrape.  Any thread. */
#ifndef DFS_NET_METRICS_H
#define DFS_NET_METRICS_H

#include <stddef.h>
#include <stdint.h>

#include "net/text/number_text.h"
#include "net/text/text_buffer.h"

#define METRICS_CELLS 16 /* threads beyond this share cells */
#define METRICS_BUCKETS 24 /* 0.0001 s * 2^k, k = 0 .. 23, as SeaweedFS's dashboards expect */

struct metric_counter {
    struct {
        uint64_t v;
        char pad[56];
    } cell[METRICS_CELLS];
};

struct metric_histogram {
    struct {
        uint64_t bucket[METRICS_BUCKETS + 1]; /* the last is for what is above all bounds */
        uint64_t sum_ns;
        char pad[48];
    } cell[METRICS_CELLS];
};

/* Add to a counter, read its total, and record one latency.  None of them blocks. */
void metric_add(struct metric_counter *c, uint64_t n);
uint64_t metric_value(const struct metric_counter *c);
void metric_observe_ns(struct metric_histogram *h, uint64_t ns);
/* Number and sum of what was observed. */
uint64_t metric_observed(const struct metric_histogram *h);
uint64_t metric_observed_ns(const struct metric_histogram *h);
/* Upper bound of the bucket that holds quantile q (0..1); 0 when empty; the largest bound for what is above it. */
uint64_t metric_quantile_ns(const struct metric_histogram *h, double q);

/* The contents of one or more histograms at one moment.  Zeroed, it is empty. */
struct histogram_snapshot {
    uint64_t bucket[METRICS_BUCKETS + 1];
    uint64_t count, sum_ns;
};

/* Adds everything that the histogram has observed. */
void histogram_snapshot_add(struct histogram_snapshot *t, const struct metric_histogram *h);
/* What was observed after `then`, an earlier snapshot of the same histograms. */
struct histogram_snapshot histogram_snapshot_since(const struct histogram_snapshot *now, const struct histogram_snapshot *then);
/* As metric_quantile_ns(). */
uint64_t histogram_snapshot_quantile_ns(const struct histogram_snapshot *t, double q);

/* ---- the writer; errors are reported by out->failed ---- */

enum metric_type { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM };

struct metric_family {
    struct text_buffer *out;
    const char *name; /* borrowed */
};

/* Writes the HELP and TYPE lines.  All samples of the family must be written before the next family begins. */
struct metric_family metric_family(struct text_buffer *out, enum metric_type type, const char *name, const char *help);

/* Names and values in turn, in alphabetical order of the names: LABELS("code", "200", "type", "GET").  A value may hold any bytes:
 * the writer escapes it, and writes %XX for what is not UTF-8.  NULL stands for no labels. */
#define LABELS(...) ((const char *const[]){__VA_ARGS__, NULL})
/* A number as the value of a label. */
struct metric_number {
    char text[NUMBER_TEXT_MAX];
};
struct metric_number metric_number(uint64_t n);

/* Each writes one sample, or all samples of one histogram. */
void metric_put(struct metric_family f, const char *const *labels, uint64_t value);
void metric_put_double(struct metric_family f, const char *const *labels, double value);
void metric_put_seconds(struct metric_family f, const char *const *labels, uint64_t ns);
void metric_put_histogram(struct metric_family f, const char *const *labels, const struct metric_histogram *h);
/* buckets[k] counts the observations of k + 1, and buckets[bounds] those of any greater number. */
void metric_put_linear_histogram(struct metric_family f, const struct metric_counter *buckets, size_t bounds, uint64_t sum);

/* Each writes a family that has one sample without labels. */
void metric_put_counter(struct text_buffer *out, const char *name, const char *help, uint64_t value);
void metric_put_gauge(struct text_buffer *out, const char *name, const char *help, uint64_t value);

#endif
