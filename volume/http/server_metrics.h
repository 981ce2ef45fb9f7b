/* Counters of the volume daemon, under the names that SeaweedFS's dashboards read.  Any thread. */
#ifndef DFS_VOLUME_HTTP_SERVER_METRICS_H
#define DFS_VOLUME_HTTP_SERVER_METRICS_H

#include <stdint.h>

#include "net/http/http_parse.h"
#include "net/metrics.h"

#define SERVER_METRICS_METHODS 7u /* enum http_method */
#define SERVER_METRICS_CODES 26u
#define SERVER_METRICS_TARGETS 5u /* buckets of replication_targets, as in SeaweedFS */

/* What went wrong or was done, SeaweedFS_volumeServer_handler_total{type=...}. */
enum server_event {
    EVENT_GET_NOT_FOUND, EVENT_GET_INTERNAL, EVENT_CRC, EVENT_WRITE_LOCAL, EVENT_WRITE_REPLICAS, EVENT_WRITE_REFUSED,
    EVENT_DELETE_FAILED, EVENT_UPLOAD_LIMIT, EVENT_DOWNLOAD_LIMIT, EVENT_DENIED, EVENT_UNDO, EVENT_UNDO_LOST,
    EVENT_REPAIR_READ, EVENT_STALE_RETRY, EVENT_ANSWER_LIMIT, EVENT_SLOW_ANSWER_CUT,
    EVENT_COUNT,
};
/* SeaweedFS_volumeServer_replication_failures_total{reason=...}. */
enum replication_failure {
    REPLICATION_REFUSED_CONNECTION, REPLICATION_TIMEOUT, REPLICATION_CANCELLED, REPLICATION_SERVER_ERROR, REPLICATION_FAILURES,
};

struct data_path;

/* Reads of shards, by clients and by workers. */
struct shard_read_stats {
    struct metric_counter reconstructed; /* ranges */
    struct metric_counter hedged;        /* fetches that were given up because other shards responded first */
    struct metric_counter failed;
};

struct server_metrics {
    struct metric_counter requests[SERVER_METRICS_METHODS][SERVER_METRICS_CODES];
    struct metric_histogram seconds[SERVER_METRICS_METHODS];
    struct metric_histogram local_write_seconds, replica_write_seconds;
    struct metric_counter events[EVENT_COUNT];
    struct metric_counter replication_ok[2], replication_failed[2][REPLICATION_FAILURES]; /* 0 write, 1 delete */
    struct metric_counter early_sends_completed, early_sends_cancelled;
    struct metric_counter groups_sent, grouped_puts_sent, groups_received, grouped_puts_received; /* volume/replica/put_group.h */
    struct metric_counter further_deletes; /* net/delete_run.h */
    struct metric_histogram replication_seconds[2];
    struct metric_counter replication_targets[SERVER_METRICS_TARGETS + 1], replication_targets_sum;
    struct metric_counter upload_errors[SERVER_METRICS_CODES], uploads_without_response;
    struct metric_counter files_begun[SERVER_METRICS_METHODS], files_ended[SERVER_METRICS_METHODS];
    struct metric_counter read_failures, write_failures;
    struct metric_counter master_disconnections, fenced_calls;
    struct metric_counter bytes_in, bytes_out;
    struct metric_counter range_lists, local_lists, listed_ranges_served, listed_ranges_declined;
    struct shard_read_stats shard_reads;
};

/* ns: from the first byte of the request to the response. */
void server_metrics_request(struct server_metrics *m, enum http_method method, int status, uint64_t ns);
/* A request for a file, in addition to server_metrics_request(): each once, in this order. */
void server_metrics_file_begun(struct server_metrics *m, enum http_method method);
void server_metrics_file_ended(struct server_metrics *m, enum http_method method, int status);
/* A write or delete was sent to `targets` peer replicas, and all had responded or failed after ns. */
void server_metrics_replicated(struct server_metrics *m, bool is_delete, uint32_t targets, uint64_t ns);
/* A write to a peer replica has failed with that HTTP status; 0: without a response. */
void server_metrics_upload_error(struct server_metrics *m, int status);
void server_metrics_event(struct server_metrics *m, enum server_event e);
uint64_t server_metrics_requests(const struct server_metrics *m, enum http_method method);
/* Those that ended with status 500, 503 or 507. */
uint64_t server_metrics_failures(const struct server_metrics *m, enum http_method method);

/* Appends the counters and the limits of the data path to /metrics. */
void server_metrics_write(struct data_path *s, struct text_buffer *out);

#endif
