/* Every request loop counts, and any thread may read.  Rows are never removed, and a row's labels do not change once it is
 * published, so only adding a row needs a lock.  Only buckets that exist become labels, and the number of rows is limited. */
#include "gateway/s3/s3_metrics.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "gateway/s3/auth/session.h"
#include "gateway/s3/load/waits.h"
#include "needle/err.h"
#include "net/health/request_results.h"
#include "net/http/access_log.h"
#include "net/http/http_wait.h"
#include "net/metrics.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define OPERATIONS_MAX 128u
#define ROWS_MAX 4096u
#define BUCKET_ROWS_MAX 2048u /* further combinations are counted under OTHER_BUCKETS */
#define SLOTS (2 * ROWS_MAX)
#define OTHER_BUCKETS "_other"
#define NO_OPERATION "Unknown"

enum counter { REQUESTS, RECEIVED_BYTES, SENT_BYTES, COUNTERS };

struct latency {
    const char *operation;
    struct metric_histogram histogram;
};

struct row {
    const char *operation;
    int status;
    char bucket[S3_BUCKET_NAME_MAX + 1];
    struct latency *latency; /* or NULL */
    _Atomic uint64_t counters[COUNTERS];
};

struct s3_metrics {
    pthread_mutex_t gauges_lock, rows_lock;
    struct s3_gauges gauges;
    struct request_results *results;
    _Atomic uint64_t faults;
    _Atomic uint32_t row_count, latency_count;
    _Atomic uint16_t slots[SLOTS]; /* open addressing; a row's index plus 1, or 0 */
    struct row rows[ROWS_MAX];
    struct latency latencies[OPERATIONS_MAX];
};

int s3_metrics_new(struct request_results *results, struct s3_metrics **out)
{
    struct s3_metrics *m = calloc(1, sizeof *m);

    if (m == NULL)
        return DFS_ENOMEM;
    m->results = results;
    pthread_mutex_init(&m->gauges_lock, NULL);
    pthread_mutex_init(&m->rows_lock, NULL);
    *out = m;
    return 0;
}

void s3_metrics_free(struct s3_metrics *m)
{
    if (m == NULL)
        return;
    pthread_mutex_destroy(&m->gauges_lock);
    pthread_mutex_destroy(&m->rows_lock);
    free(m);
}

/* ---- counting ---- */

static struct latency *latency_of_locked(struct s3_metrics *m, const char *operation)
{
    uint32_t count = m->latency_count;

    for (uint32_t i = 0; i < count; i++)
        if (strcmp(m->latencies[i].operation, operation) == 0)
            return &m->latencies[i];
    if (count == OPERATIONS_MAX)
        return NULL;
    m->latencies[count].operation = operation;
    m->latency_count = count + 1;
    return &m->latencies[count];
}

/* Searches from *slot on.  Without a result, *slot is the first empty one. */
static struct row *find_row(struct s3_metrics *m, const char *operation, int status, const char *bucket, uint32_t *slot)
{
    for (uint16_t number; (number = m->slots[*slot]) != 0; *slot = (*slot + 1) % SLOTS) {
        struct row *row = &m->rows[number - 1];

        if (row->status == status && strcmp(row->operation, operation) == 0 && strcmp(row->bucket, bucket) == 0)
            return row;
    }
    return NULL;
}

/* NULL if the row is new, and there are `limit` rows already. */
static struct row *row_of(struct s3_metrics *m, const char *operation, int status, const char *bucket, uint32_t limit)
{
    uint64_t seed = XXH3_64bits(operation, strlen(operation)) + (unsigned)status;
    uint32_t slot = XXH3_64bits_withSeed(bucket, strlen(bucket), seed) % SLOTS;
    struct row *row = find_row(m, operation, status, bucket, &slot);

    if (row != NULL)
        return row;
    pthread_mutex_lock(&m->rows_lock);
    uint32_t count = m->row_count;
    if ((row = find_row(m, operation, status, bucket, &slot)) == NULL && count < limit) {
        row = &m->rows[count];
        row->operation = operation;
        row->status = status;
        row->latency = latency_of_locked(m, operation);
        snprintf(row->bucket, sizeof row->bucket, "%s", bucket);
        m->slots[slot] = (uint16_t)(count + 1);
        m->row_count = count + 1;
    }
    pthread_mutex_unlock(&m->rows_lock);
    return row;
}

static void log_request(struct s3_request *r, const char *operation, const char *bucket)
{
    char more[224], client[SENDER_TEXT_MAX], user[S3_SENDER_BYTES];

    snprintf(more, sizeof more, "s3 %s %s %s%s%s", operation, bucket[0] != '\0' ? bucket : "-",
             r->error != S3_OK ? s3_error_info(r->error)->code : "-", r->session != NULL ? " " : "",
             r->session != NULL ? r->session->content->id : "");
    http_log_access_by(r->http, sender_format(&r->sender, client), s3_sender_name(r, user), more);
}

static enum request_class class_of(const struct http_req *http)
{
    return http->head.method == HTTP_GET || http->head.method == HTTP_HEAD ? REQUEST_READ : REQUEST_WRITE;
}

void s3_metrics_begin(const struct s3_request *r)
{
    request_results_open(r->gateway->metrics->results, class_of(r->http));
}

/* Anybody can make a call of STS wait for a token's issuer, which is no part of the cluster. */
static bool is_abandoned(const struct s3_request *r)
{
    bool has_left = http_req_is_abandoned(r->http) || s3_has_timed_out(r);

    return has_left && (r->operation == NULL || !(r->operation->flags & S3_IS_STS));
}

/* Clients without a right are slowed down on purpose, and a client that has left counts as such. */
static bool has_failed(const struct s3_request *r)
{
    if (r->error == S3_SLOW_DOWN && (!r->http->is_authorized || s3_has_timed_out(r)))
        return false;
    if (r->error == S3_OK || r->error == S3_NOT_IMPLEMENTED)
        return false;
    return s3_error_info(r->error)->status >= 500;
}

static void count_failure(struct request_results *results, const struct s3_request *r)
{
    const struct s3_error_info *info = s3_error_info(r->error);
    char text[REQUEST_ERROR_MAX];
    struct request_failure f = {
        .cause = r->error,
        .text = text,
        .took_ms = http_req_waited_ms(r->http),
        .lacks_space = r->error == S3_INSUFFICIENT_STORAGE,
    };

    snprintf(text, sizeof text, "status %d, %s: %s", info->status, info->code, info->text);
    request_results_fail(results, class_of(r->http), &f);
}

static bool is_fault(const struct s3_request *r)
{
    if (has_failed(r))
        return r->error != S3_SLOW_DOWN && r->error != S3_INSUFFICIENT_STORAGE;
    return !r->http->replied && is_abandoned(r) && http_req_waited_ms(r->http) >= REQUEST_ABANDONED_MS;
}

uint64_t s3_metrics_faults(struct s3_metrics *m)
{
    return m->faults;
}

static void count_result(struct request_results *results, const struct s3_request *r)
{
    const struct http_req *http = r->http;

    request_results_close(results, class_of(http));
    if (r->was_limited && (r->error == S3_SLOW_DOWN || is_abandoned(r))) /* the operator has asked for that */
        return;
    if (is_fault(r))
        r->gateway->metrics->faults++;
    if (has_failed(r))
        count_failure(results, r);
    else if (http->replied && (http->status < 400 || http->status == 404))
        request_results_succeed(results, class_of(http));
    else if (is_abandoned(r))
        request_results_abandon(results, class_of(http), http_req_waited_ms(http));
}

void s3_metrics_record(struct s3_request *r)
{
    struct s3_metrics *m = r->gateway->metrics;
    const char *operation = r->operation != NULL ? r->operation->name : NO_OPERATION;
    const char *bucket = r->bucket != NULL ? r->bucket_name : "";
    int status = http_logged_status(r->http);
    struct row *row = row_of(m, operation, status, bucket, bucket[0] != '\0' ? BUCKET_ROWS_MAX : ROWS_MAX);

    count_result(m->results, r);
    if (log_access_is_open())
        log_request(r, operation, bucket);
    if (row == NULL && (row = row_of(m, operation, status, OTHER_BUCKETS, ROWS_MAX)) == NULL)
        return;
    row->counters[REQUESTS]++;
    row->counters[RECEIVED_BYTES] += r->http->body_bytes;
    row->counters[SENT_BYTES] += r->http->sent_bytes;
    if (row->latency != NULL)
        metric_observe_ns(&row->latency->histogram, clock_mono_ns() - r->http->start_ns);
}

void s3_metrics_publish(struct s3_metrics *m, const struct s3_gauges *gauges)
{
    pthread_mutex_lock(&m->gauges_lock);
    m->gauges = *gauges;
    pthread_mutex_unlock(&m->gauges_lock);
}

/* ---- writing ---- */

static void put_counters(const struct s3_metrics *m, struct text_buffer *out, enum counter counter, const char *name,
                         const char *help)
{
    struct metric_family f = metric_family(out, METRIC_COUNTER, name, help);

    for (const struct row *row = m->rows, *end = row + m->row_count; row < end; row++)
        metric_put(f, LABELS("bucket", row->bucket, "code", metric_number((uint64_t)row->status).text, "operation", row->operation),
                   row->counters[counter]);
}

static void put_gauges(struct s3_metrics *m, struct text_buffer *out)
{
    pthread_mutex_lock(&m->gauges_lock);
    const struct s3_gauges g = m->gauges;
    pthread_mutex_unlock(&m->gauges_lock);

    metric_put_gauge(out, "dfs_s3_ready", "1 if the gateway reaches the first partition, which has the keys.", g.is_ready);
    metric_put_gauge(out, "dfs_s3_gateways", "Running S3 gateways of the cluster.", g.partitions.gateways);
    metric_put_gauge(out, "dfs_s3_partitions", "Partitions of the cluster.", g.partitions.count);
    metric_put_gauge(out, "dfs_s3_held_partitions", "Partitions that this gateway holds.", g.partitions.held);
    metric_put_gauge(out, "dfs_s3_connections", "Open connections to the S3 port.", g.http.connections);
    metric_put_counter(out, "dfs_s3_rejected_connections_total", "Connections above -maxConnections.", g.http.refused);
    metric_put_counter(out, "dfs_s3_evicted_connections_total",
                       "Connections without a right, or with an unread response, that were closed to make room.", g.http.evicted);
    metric_put_counter(out, "dfs_s3_malformed_requests_total", "Requests that were not valid HTTP.", g.http.bad_requests);
}

void s3_metrics_write(struct s3_metrics *m, struct text_buffer *out)
{
    put_counters(m, out, REQUESTS, "dfs_s3_requests_total", "S3 requests, by bucket, HTTP status and operation.");
    put_counters(m, out, RECEIVED_BYTES, "dfs_s3_received_bytes_total", "Bytes of the bodies of S3 requests.");
    put_counters(m, out, SENT_BYTES, "dfs_s3_sent_bytes_total", "Bytes sent in response to S3 requests.");

    struct metric_family f = metric_family(out, METRIC_HISTOGRAM, "dfs_s3_request_seconds", "Duration of S3 requests.");
    for (const struct latency *l = m->latencies, *end = l + m->latency_count; l < end; l++)
        metric_put_histogram(f, LABELS("operation", l->operation), &l->histogram);
    put_gauges(m, out);
}
