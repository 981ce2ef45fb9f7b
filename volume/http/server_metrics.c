/* The daemon's counters, and the text that /metrics makes of them. */
#include "volume/http/server_metrics.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/process_metrics.h"
#include "net/sys/clock.h"
#include "net/tls/setup.h"
#include "volume/health/health_check.h"
#include "volume/http/handlers.h"
#include "volume/maintenance/auto_vacuum.h"
#include "volume/maintenance/scrub.h"

/* The last slot takes every code that is not named. */
static const int codes[SERVER_METRICS_CODES - 1] = {
    200, 201, 202, 204, 206, 301, 304, 307, 400, 401, 403, 404, 405, 409, 411, 412, 413, 414, 416, 417, 429, 499, 500, 503, 507,
};
static const char *const methods[SERVER_METRICS_METHODS] = {"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "OTHER"};
static const char *const method_labels[SERVER_METRICS_METHODS] = {
    "type=\"GET\"", "type=\"HEAD\"", "type=\"POST\"", "type=\"PUT\"", "type=\"DELETE\"", "type=\"OPTIONS\"", "type=\"OTHER\"",
};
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

static void head(struct text_buffer *out, const char *name, const char *type, const char *help)
{
    text_printf(out, "# HELP SeaweedFS_%s %s\n# TYPE SeaweedFS_%s %s\n", name, help, name, type);
}

static void show_requests(struct text_buffer *out, struct server_metrics *m)
{
    head(out, "volumeServer_request_total", "counter", "Requests answered.");
    for (unsigned i = 0; i < SERVER_METRICS_METHODS; i++) {
        for (unsigned c = 0; c < SERVER_METRICS_CODES; c++) {
            uint64_t v = metric_value(&m->requests[i][c]);
            if (v == 0)
                continue;
            if (c < SERVER_METRICS_CODES - 1)
                text_printf(out, "SeaweedFS_volumeServer_request_total{code=\"%d\",type=\"%s\"} %" PRIu64 "\n", codes[c],
                            methods[i], v);
            else
                text_printf(out, "SeaweedFS_volumeServer_request_total{code=\"other\",type=\"%s\"} %" PRIu64 "\n", methods[i], v);
        }
    }
    head(out, "volumeServer_handler_total", "counter", "What requests met.");
    for (unsigned i = 0; i < EVENT_COUNT; i++)
        text_printf(out, "SeaweedFS_volumeServer_handler_total{type=\"%s\"} %" PRIu64 "\n", event_names[i],
                    metric_value(&m->events[i]));
}

static void show_count(struct text_buffer *out, const char *name, const char *help, const struct metric_counter *c)
{
    metric_text_head(out, name, "counter", help);
    metric_text_u64(out, name, "", metric_value(c));
}

static void show_failures(struct text_buffer *out, struct server_metrics *m)
{
    show_count(out, "SeaweedFS_volumeServer_file_read_failures", "Reads of files that ended with 404 or 5xx.", &m->read_failures);
    show_count(out, "SeaweedFS_volumeServer_file_read_invalid_needles", "Reads of files or volumes that do not exist.",
               &m->events[EVENT_GET_NOT_FOUND]);
    show_count(out, "SeaweedFS_volumeServer_file_write_failures", "Writes and deletes of files that failed.", &m->write_failures);
    head(out, "upload_error_total", "counter", "Failed writes to peer replicas, by HTTP status; 0: no response.");
    metric_text_u64(out, "SeaweedFS_upload_error_total", "code=\"0\"", metric_value(&m->uploads_unanswered));
    for (unsigned c = 0; c < SERVER_METRICS_CODES; c++) {
        uint64_t v = metric_value(&m->upload_errors[c]);
        if (v != 0 && c < SERVER_METRICS_CODES - 1)
            text_printf(out, "SeaweedFS_upload_error_total{code=\"%d\"} %" PRIu64 "\n", codes[c], v);
        else if (v != 0)
            metric_text_u64(out, "SeaweedFS_upload_error_total", "code=\"other\"", v);
    }
}

static void show_in_flight(struct text_buffer *out, struct server_metrics *m)
{
    head(out, "volumeServer_in_flight_requests", "gauge", "Requests for files that are under way.");
    for (unsigned i = 0; i < SERVER_METRICS_METHODS; i++) {
        uint64_t ended = metric_value(&m->files_ended[i]), begun = metric_value(&m->files_begun[i]);
        metric_text_u64(out, "SeaweedFS_volumeServer_in_flight_requests", method_labels[i], begun - min_u64(begun, ended));
    }
}

static void show_replication_targets(struct text_buffer *out, struct server_metrics *m)
{
    uint64_t count = 0;
    head(out, "volumeServer_replication_targets", "histogram", "Peer replicas that a replicated write or delete was sent to.");
    for (unsigned i = 0; i <= SERVER_METRICS_TARGETS; i++) {
        count += metric_value(&m->replication_targets[i]);
        if (i < SERVER_METRICS_TARGETS)
            text_printf(out, "SeaweedFS_volumeServer_replication_targets_bucket{le=\"%u\"} %" PRIu64 "\n", i + 1, count);
    }
    metric_text_u64(out, "SeaweedFS_volumeServer_replication_targets_bucket", "le=\"+Inf\"", count);
    metric_text_u64(out, "SeaweedFS_volumeServer_replication_targets_sum", "", metric_value(&m->replication_targets_sum));
    metric_text_u64(out, "SeaweedFS_volumeServer_replication_targets_count", "", count);
}

static void show_replication(struct text_buffer *out, struct server_metrics *m)
{
    head(out, "volumeServer_replication_operations_total", "counter", "Calls to sister replicas.");
    for (unsigned op = 0; op < 2; op++) {
        uint64_t bad = 0;
        for (unsigned f = 0; f < REPLICATION_FAILURES; f++)
            bad += metric_value(&m->replication_failed[op][f]);
        text_printf(out,
                    "SeaweedFS_volumeServer_replication_operations_total{operation=\"%s\",result=\"failure\"} "
                    "%" PRIu64 "\n",
                    operations[op], bad);
        text_printf(out,
                    "SeaweedFS_volumeServer_replication_operations_total{operation=\"%s\",result=\"success\"} "
                    "%" PRIu64 "\n",
                    operations[op], metric_value(&m->replication_ok[op]));
    }
    head(out, "volumeServer_replication_failures_total", "counter", "Failed calls to sister replicas.");
    for (unsigned op = 0; op < 2; op++)
        for (unsigned f = 0; f < REPLICATION_FAILURES; f++)
            text_printf(out,
                        "SeaweedFS_volumeServer_replication_failures_total{operation=\"%s\",reason=\"%s\"} "
                        "%" PRIu64 "\n",
                        operations[op], failure_names[f], metric_value(&m->replication_failed[op][f]));
}

static void show_limits(struct text_buffer *out, struct volume_server *s)
{
    head(out, "volumeServer_concurrent_upload_limit", "gauge", "Bound on upload bytes in flight; 0 = none.");
    text_printf(out, "SeaweedFS_volumeServer_concurrent_upload_limit %" PRIu64 "\n", s->o.upload_limit_bytes);
    head(out, "volumeServer_concurrent_download_limit", "gauge", "Bound on download bytes in flight; 0 = none.");
    text_printf(out, "SeaweedFS_volumeServer_concurrent_download_limit %" PRIu64 "\n", s->o.download_limit_bytes);
    head(out, "volumeServer_in_flight_upload_size", "gauge", "Upload bytes in flight.");
    text_printf(out, "SeaweedFS_volumeServer_in_flight_upload_size %" PRIu64 "\n", atomic_load(&s->uploads.bytes));
    head(out, "volumeServer_in_flight_download_size", "gauge", "Download bytes in flight.");
    text_printf(out, "SeaweedFS_volumeServer_in_flight_download_size %" PRIu64 "\n", atomic_load(&s->downloads.bytes));
    head(out, "volumeServer_answer_limit_bytes", "gauge", "Bound on memory that answers hold for slow clients.");
    text_printf(out, "SeaweedFS_volumeServer_answer_limit_bytes %" PRIu64 "\n", s->o.pool_bytes);
    head(out, "volumeServer_answer_bytes", "gauge", "Memory that answers hold until their clients have read it.");
    text_printf(out, "SeaweedFS_volumeServer_answer_bytes %" PRIu64 "\n", atomic_load(&s->answer_bytes));
    head(out, "volumeServer_start_time_seconds", "gauge", "When the server started.");
    text_printf(out, "SeaweedFS_volumeServer_start_time_seconds %" PRIu64 "\n", s->start_s);
    head(out, "volumeServer_connections", "gauge", "Open HTTP connections.");
    text_printf(out, "SeaweedFS_volumeServer_connections %u\n",
                s->main_door.http != NULL ? http_server_connections(s->main_door.http) : 0);
}

static void collect(struct text_buffer *out, void *arg)
{
    struct volume_server *s = arg;
    show_requests(out, &s->metrics);
    show_failures(out, &s->metrics);
    show_in_flight(out, &s->metrics);
    show_replication(out, &s->metrics);
    show_replication_targets(out, &s->metrics);
    show_limits(out, s);
    gate_metrics(&s->gate, out);
    store_metrics(s->store, out);
    auto_vacuum_metrics(s->auto_vacuum, out);
    scrub_metrics(s->scrub, out);
    health_check_metrics(s->checkup, out);
    phases_metrics(s, out);
}

int server_metrics_init(struct server_metrics *m, struct volume_server *s)
{
    int rc = metrics_new(&m->set);
    for (unsigned i = 0; rc == 0 && i < SERVER_METRICS_METHODS; i++)
        rc = metrics_histogram(m->set, "SeaweedFS_volumeServer_request_seconds", method_labels[i], "Time of requests.",
                               &m->seconds[i]);
    if (rc == 0)
        rc = metrics_histogram(m->set, "SeaweedFS_volumeServer_request_seconds", "type=\"writeToLocalDisk\"",
                               "Time of requests.", &m->local_write_seconds);
    if (rc == 0)
        rc = metrics_histogram(m->set, "SeaweedFS_volumeServer_request_seconds", "type=\"writeToReplicas\"",
                               "Time of requests.", &m->replica_write_seconds);
    for (unsigned op = 0; rc == 0 && op < 2; op++)
        rc = metrics_histogram(m->set, "SeaweedFS_volumeServer_replication_seconds",
                               op == 0 ? "operation=\"write\"" : "operation=\"delete\"",
                               "Time until all replicas have responded.", &m->replication_seconds[op]);
    if (rc == 0)
        rc = metrics_counter(m->set, "SeaweedFS_volumeServer_master_disconnections", "", "Lost streams to the master.",
                             &m->master_disconnections);
    if (rc == 0)
        rc = metrics_counter(m->set, "dfs_volume_fenced_calls_total", "", "Refused calls of an older term or of another cluster.",
                             &m->fenced_calls);
    if (rc == 0)
        rc = metrics_counter(m->set, "SeaweedFS_volumeServer_bytes_in_total", "", "Body bytes received.", &m->bytes_in);
    if (rc == 0)
        rc = metrics_counter(m->set, "SeaweedFS_volumeServer_bytes_out_total", "", "Bytes sent.", &m->bytes_out);
    if (rc == 0)
        rc = metrics_collector(m->set, collect, s);
    if (rc == 0)
        rc = metrics_collector(m->set, tls_metrics, NULL);
    if (rc == 0)
        rc = metrics_collector(m->set, process_metrics, NULL);
    return rc;
}

void server_metrics_release(struct server_metrics *m)
{
    if (m->set != NULL)
        metrics_free(m->set);
    m->set = NULL;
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

/* As in SeaweedFS, a request that the access rules turn away is no failure, and neither is a delete of what is not there. */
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
    metric_add(status == 0 ? &m->uploads_unanswered : &m->upload_errors[code_slot(status)], 1);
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

void volume_server_metrics(struct volume_server *s, struct text_buffer *out)
{
    metrics_render(s->metrics.set, out);
}
