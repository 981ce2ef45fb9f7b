/* Updates the request counters of the volume server, and formats them for /metrics. */
#include "volume/http/server_metrics.h"

#include "needle/check.h"
#include "net/http/http_local.h"
#include "volume/http/handlers.h"

/* The last slot takes every code that is not named. */
static const int codes[SERVER_METRICS_CODES - 1] = {
    200, 201, 202, 204, 206, 301, 304, 307, 400, 401, 403, 404, 405, 409, 411, 412, 413, 414, 416, 417, 429, 499, 500, 503, 507,
};
static const char *const methods[SERVER_METRICS_METHODS] = {"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "OTHER"};
static const char *const event_names[EVENT_COUNT] = {
    [EVENT_GET_NOT_FOUND] = "errorGetNotFound",
    [EVENT_GET_INTERNAL] = "errorGetInternal",
    [EVENT_CRC] = "errorCRC",
    [EVENT_WRITE_LOCAL] = "errorWriteToLocalDisk",
    [EVENT_WRITE_REPLICAS] = "errorWriteToReplicas",
    [EVENT_WRITE_REFUSED] = "writeRefused",
    [EVENT_DELETE_FAILED] = "errorDelete",
    [EVENT_UPLOAD_LIMIT] = "uploadLimitCond",
    [EVENT_DOWNLOAD_LIMIT] = "downloadLimitCond",
    [EVENT_DENIED] = "denied",
    [EVENT_UNDO] = "undo",
    [EVENT_UNDO_LOST] = "undoLost",
    [EVENT_REPAIR_READ] = "readFromReplica",
    [EVENT_STALE_RETRY] = "staleRetry",
    [EVENT_ANSWER_LIMIT] = "answerLimitCond",
    [EVENT_SLOW_ANSWER_CUT] = "slowAnswerCut",
};
static const char *const failure_names[REPLICATION_FAILURES] = {
    [REPLICATION_REFUSED_CONNECTION] = "connection_refused",
    [REPLICATION_TIMEOUT] = "timeout",
    [REPLICATION_CANCELLED] = "context_cancelled",
    [REPLICATION_SERVER_ERROR] = "server_error",
};
static const char *const operations[2] = {"write", "delete"};

#define PREFIX "SeaweedFS_volumeServer_"

static struct metric_number code_label(unsigned slot)
{
    return slot < ARRAY_LEN(codes) ? metric_number((uint64_t)codes[slot]) : (struct metric_number){"other"};
}

static void put_requests(const struct server_metrics *m, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_COUNTER, PREFIX "request_total", "HTTP requests, by status and method.");

    for (unsigned i = 0; i < SERVER_METRICS_METHODS; i++)
        for (unsigned c = 0; c < SERVER_METRICS_CODES; c++)
            if (metric_value(&m->requests[i][c]) != 0)
                metric_put(f, LABELS("code", code_label(c).text, "type", methods[i]), metric_value(&m->requests[i][c]));
    f = metric_family(out, METRIC_HISTOGRAM, PREFIX "request_seconds", "Request latency.");
    for (unsigned i = 0; i < SERVER_METRICS_METHODS; i++)
        metric_put_histogram(f, LABELS("type", methods[i]), &m->seconds[i]);
    metric_put_histogram(f, LABELS("type", "writeToLocalDisk"), &m->local_write_seconds);
    metric_put_histogram(f, LABELS("type", "writeToReplicas"), &m->replica_write_seconds);
    f = metric_family(out, METRIC_GAUGE, PREFIX "in_flight_requests", "File requests in progress.");
    for (unsigned i = 0; i < SERVER_METRICS_METHODS; i++) {
        uint64_t ended = metric_value(&m->files_ended[i]), begun = metric_value(&m->files_begun[i]);

        metric_put(f, LABELS("type", methods[i]), begun - min_u64(begun, ended));
    }
    f = metric_family(out, METRIC_COUNTER, PREFIX "handler_total", "Errors and other events in request handlers, by type.");
    for (unsigned i = 0; i < EVENT_COUNT; i++)
        metric_put(f, LABELS("type", event_names[i]), metric_value(&m->events[i]));
    metric_put_counter(out, PREFIX "bytes_in_total", "Body bytes received.", metric_value(&m->bytes_in));
    metric_put_counter(out, PREFIX "bytes_out_total", "Bytes sent.", metric_value(&m->bytes_out));
}

static void put_failures(const struct server_metrics *m, struct text_buffer *out)
{
    metric_put_counter(out, PREFIX "file_read_failures", "File reads that ended with 404 or 5xx.", metric_value(&m->read_failures));
    metric_put_counter(out, PREFIX "file_read_invalid_needles", "Reads of files or volumes that do not exist.",
                       metric_value(&m->events[EVENT_GET_NOT_FOUND]));
    metric_put_counter(out, PREFIX "file_write_failures", "File writes and deletes that failed.", metric_value(&m->write_failures));
    metric_put_counter(out, PREFIX "master_disconnections", "Lost heartbeat streams.", metric_value(&m->master_disconnections));
    metric_put_counter(out, "dfs_volume_fenced_calls_total", "Rejected calls from an older term or another cluster.",
                       metric_value(&m->fenced_calls));
    metric_put_counter(out, "dfs_volume_shard_reconstructions_total", "Ranges of a shard that were computed from other shards.",
                       metric_value(&m->shard_reads.reconstructed));
    metric_put_counter(out, "dfs_volume_shard_hedges_total", "Reads of a shard that were given up because its holder was silent.",
                       metric_value(&m->shard_reads.hedged));
    metric_put_counter(out, "dfs_volume_shard_read_failures_total", "Reads for which too few shards were reachable or intact.",
                       metric_value(&m->shard_reads.failed));
}

static void put_range_lists(const struct server_metrics *m, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_COUNTER, "dfs_volume_listed_ranges_total", "The ranges of range lists.");

    metric_put(f, LABELS("result", "served"), metric_value(&m->listed_ranges_served));
    metric_put(f, LABELS("result", "declined"), metric_value(&m->listed_ranges_declined));
    metric_put_counter(out, "dfs_volume_range_lists_total", "Requests for several ranges of virtual disks.",
                       metric_value(&m->range_lists));
}

static void put_replication(const struct server_metrics *m, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_COUNTER, PREFIX "replication_operations_total", "Calls to peer replicas.");

    for (unsigned op = 0; op < 2; op++) {
        uint64_t failed = 0;

        for (unsigned i = 0; i < REPLICATION_FAILURES; i++)
            failed += metric_value(&m->replication_failed[op][i]);
        metric_put(f, LABELS("operation", operations[op], "result", "failure"), failed);
        metric_put(f, LABELS("operation", operations[op], "result", "success"), metric_value(&m->replication_ok[op]));
    }
    metric_put_counter(out, "dfs_volume_joined_deletes_total", "Deletes of a journal's garbage that shared another one's request.",
                       metric_value(&m->further_deletes));
    f = metric_family(out, METRIC_COUNTER, "dfs_volume_put_groups_total", "Requests that carried a group of replicated puts.");
    metric_put(f, LABELS("direction", "sent"), metric_value(&m->groups_sent));
    metric_put(f, LABELS("direction", "received"), metric_value(&m->groups_received));
    f = metric_family(out, METRIC_COUNTER, "dfs_volume_grouped_puts_total", "Replicated puts that such requests carried.");
    metric_put(f, LABELS("direction", "sent"), metric_value(&m->grouped_puts_sent));
    metric_put(f, LABELS("direction", "received"), metric_value(&m->grouped_puts_received));
    f = metric_family(out, METRIC_COUNTER, "dfs_volume_early_sends_total", "Bodies sent to a peer replica while they arrived.");
    metric_put(f, LABELS("result", "completed"), metric_value(&m->early_sends_completed));
    metric_put(f, LABELS("result", "cancelled"), metric_value(&m->early_sends_cancelled));
    f = metric_family(out, METRIC_COUNTER, PREFIX "replication_failures_total", "Failed calls to peer replicas.");
    for (unsigned op = 0; op < 2; op++)
        for (unsigned i = 0; i < REPLICATION_FAILURES; i++)
            metric_put(f, LABELS("operation", operations[op], "reason", failure_names[i]),
                       metric_value(&m->replication_failed[op][i]));
    f = metric_family(out, METRIC_HISTOGRAM, PREFIX "replication_seconds", "Time until all replicas have responded.");
    for (unsigned op = 0; op < 2; op++)
        metric_put_histogram(f, LABELS("operation", operations[op]), &m->replication_seconds[op]);
    f = metric_family(out, METRIC_HISTOGRAM, PREFIX "replication_targets", "Peer replicas that a write or delete was sent to.");
    metric_put_linear_histogram(f, m->replication_targets, SERVER_METRICS_TARGETS, metric_value(&m->replication_targets_sum));
    f = metric_family(out, METRIC_COUNTER, "SeaweedFS_upload_error_total", "Failed writes to peers, by status; 0: no response.");
    metric_put(f, LABELS("code", "0"), metric_value(&m->uploads_without_response));
    for (unsigned c = 0; c < SERVER_METRICS_CODES; c++)
        if (metric_value(&m->upload_errors[c]) != 0)
            metric_put(f, LABELS("code", code_label(c).text), metric_value(&m->upload_errors[c]));
}

static void put_limits(struct data_path *s, struct text_buffer *out)
{
    metric_put_gauge(out, PREFIX "concurrent_upload_limit", "Limit on upload bytes; 0: none.", s->node->o.upload_limit_bytes);
    metric_put_gauge(out, PREFIX "concurrent_download_limit", "Limit on download bytes; 0: none.", s->node->o.download_limit_bytes);
    metric_put_gauge(out, PREFIX "in_flight_upload_size", "Upload bytes in flight.", atomic_load(&s->uploads.bytes));
    metric_put_gauge(out, PREFIX "in_flight_download_size", "Download bytes in flight.", atomic_load(&s->downloads.bytes));
    metric_put_gauge(out, PREFIX "answer_limit_bytes", "Limit on the memory that holds responses.", s->node->o.pool_bytes);
    metric_put_gauge(out, PREFIX "answer_bytes", "Memory that holds responses for slow clients.", atomic_load(&s->answer_bytes));
    metric_put_gauge(out, PREFIX "start_time_seconds", "Unix time at which the server started.", s->node->start_s);
    metric_put_gauge(out, PREFIX "connections", "Open HTTP connections.",
                     s->main_port->http != NULL ? http_server_connections(s->main_port->http) : 0);
}

void server_metrics_write(struct data_path *s, struct text_buffer *out)
{
    put_requests(&s->metrics, out);
    put_failures(&s->metrics, out);
    put_range_lists(&s->metrics, out);
    metric_put_counter(out, "dfs_volume_local_requests_total", "Requests that gateways in this process have made without a socket.",
                       metric_value(&s->metrics.local_lists) +
                           (s->main_port->http != NULL ? http_server_local_requests(s->main_port->http) : 0));
    put_replication(&s->metrics, out);
    put_limits(s, out);
}

static unsigned code_slot(int status)
{
    switch (status) { /* the two that matter come first */
    case 200:
        return 0;
    case 201:
        return 1;
    default:
        for (unsigned c = 2; c < SERVER_METRICS_CODES - 1; c++)
            if (codes[c] == status)
                return c;
        return SERVER_METRICS_CODES - 1;
    }
}

static unsigned method_slot(enum http_method method)
{
    return (unsigned)method < SERVER_METRICS_METHODS ? (unsigned)method : SERVER_METRICS_METHODS - 1;
}

void server_metrics_file_begun(struct server_metrics *m, enum http_method method)
{
    metric_add(&m->files_begun[method_slot(method)], 1);
}

/* As in SeaweedFS, neither a request that access control rejects nor the delete of a missing file counts as a failure. */
void server_metrics_file_ended(struct server_metrics *m, enum http_method method, int status)
{
    bool reads = method == HTTP_GET || method == HTTP_HEAD;
    bool writes = method == HTTP_POST || method == HTTP_PUT || (method == HTTP_DELETE && status != 404);

    metric_add(&m->files_ended[method_slot(method)], 1);
    if (reads && (status == 404 || status >= 500))
        metric_add(&m->read_failures, 1);
    if (writes && status >= 400 && status != 401)
        metric_add(&m->write_failures, 1);
}

void server_metrics_replicated(struct server_metrics *m, bool is_delete, uint32_t targets, uint64_t ns)
{
    if (targets == 0)
        return;
    metric_observe_ns(&m->replication_seconds[is_delete], ns);
    metric_add(&m->replication_targets[min_u64(targets - 1, SERVER_METRICS_TARGETS)], 1);
    metric_add(&m->replication_targets_sum, targets);
}

void server_metrics_upload_error(struct server_metrics *m, int status)
{
    metric_add(status == 0 ? &m->uploads_without_response : &m->upload_errors[code_slot(status)], 1);
}

void server_metrics_request(struct server_metrics *m, enum http_method method, int status, uint64_t ns)
{
    unsigned i = method_slot(method);
    metric_add(&m->requests[i][code_slot(status)], 1);
    metric_observe_ns(&m->seconds[i], ns);
}

void server_metrics_event(struct server_metrics *m, enum server_event e)
{
    metric_add(&m->events[e], 1);
}

uint64_t server_metrics_requests(const struct server_metrics *m, enum http_method method)
{
    uint64_t sum = 0;
    for (unsigned c = 0; c < SERVER_METRICS_CODES; c++)
        sum += metric_value(&m->requests[method][c]);
    return sum;
}

uint64_t server_metrics_failures(const struct server_metrics *m, enum http_method method)
{
    uint64_t sum = 0;
    for (unsigned c = code_slot(500); c < SERVER_METRICS_CODES - 1; c++)
        sum += metric_value(&m->requests[method][c]);
    return sum;
}
