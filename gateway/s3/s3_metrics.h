/* The metrics and the access log of the S3 gateway.  Any of its loops. */
#ifndef DFS_GATEWAY_S3_S3_METRICS_H
#define DFS_GATEWAY_S3_S3_METRICS_H

#include "gateway/s3/base/request.h"
#include "net/text/text_buffer.h"

/* What the gateway publishes about its state. */
struct s3_gauges {
    bool is_ready;
    struct partitions_view partitions;
    struct http_server_stats http;
};

struct request_results;

/* `results` is borrowed.  DFS_ENOMEM. */
int s3_metrics_new(struct request_results *results, struct s3_metrics **out);
/* NULL is allowed. */
void s3_metrics_free(struct s3_metrics *m);
void s3_metrics_publish(struct s3_metrics *m, const struct s3_gauges *gauges);
/* Appends the metrics in the Prometheus text format.  Any thread. */
void s3_metrics_write(struct s3_metrics *m, struct text_buffer *out);

/* Notes the start of a request, which must end with s3_metrics_record(). */
void s3_metrics_begin(const struct s3_request *r);
/* Counts and logs a request that has ended, before its cleanups run.  Its operation may be NULL. */
void s3_metrics_record(struct s3_request *r);
/* How many requests have failed or were abandoned, other than for a limit, for overload or for lack of space. */
uint64_t s3_metrics_faults(struct s3_metrics *m);

#endif
