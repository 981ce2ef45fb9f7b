/* One thread posts the reports, and a loop serves /metrics. */
#include "cli/backup/lag_reporter.h"

#include "cli/admin/backup_report.h"
#include "cli/admin/tool_run.h"
#include "needle/err.h"
#include "net/http/http_server.h"
#include "net/listener.h"
#include "net/metrics.h"
#include "net/sys/clock.h"
#include "net/sys/thread.h"

#define REPORT_MS           5000u
#define POLL_MS             250u
#define METRICS_CONNECTIONS 16u

static uint64_t seconds_since(int64_t ms)
{
    return (uint64_t)((int64_t)clock_mono_ms() - ms) / 1000;
}

void lag_reporter_update(struct lag_reporter *r, const struct mirror_figures *f)
{
    pthread_mutex_lock(&r->lock);
    r->figures = *f;
    r->has_news = true;
    pthread_mutex_unlock(&r->lock);
}

/* ---- to the leader ---- */

void lag_reporter_send(const struct lag_reporter *r, const struct mirror_figures *f)
{
    struct backup_report report = {.id = f->id,
                                   .has_point = f->has_point,
                                   .is_expiry_stopped = f->is_expiry_stopped,
                                   .every_s = r->every_s,
                                   .lag_s = seconds_since(f->point_ms),
                                   .complete_lag_s = seconds_since(f->complete_ms),
                                   .held_s = f->held_s,
                                   .is_space_low = f->is_space_low,
                                   .free_bytes = f->free_bytes,
                                   .trouble = f->trouble};

    if (f->id[0] != '\0')
        (void)backup_report_send(r->masters, &report);
}

static void *keep_reporting(void *arg)
{
    struct lag_reporter *r = arg;

    for (uint64_t due_ms = 0;; clock_sleep_ms(POLL_MS)) {
        pthread_mutex_lock(&r->lock);
        struct mirror_figures f = r->figures;
        bool is_due = r->has_news || clock_mono_ms() >= due_ms;
        r->has_news = false;
        pthread_mutex_unlock(&r->lock);
        if (!is_due)
            continue;
        due_ms = clock_mono_ms() + REPORT_MS;
        lag_reporter_send(r, &f);
    }
    return NULL;
}

/* ---- the metrics port ---- */

static void write_metrics(struct lag_reporter *r, struct text_buffer *out)
{
    pthread_mutex_lock(&r->lock);
    struct mirror_figures f = r->figures;
    pthread_mutex_unlock(&r->lock);
    const struct {
        enum metric_type type;
        const char *name, *help;
        uint64_t value;
    } metrics[] = {
        {METRIC_GAUGE, "dfs_backup_lag_seconds", "Age of the newest recovery point of a mirror.", seconds_since(f.point_ms)},
        {METRIC_GAUGE, "dfs_backup_complete_lag_seconds", "Age of the newest recovery point in which everything was up to date.",
         seconds_since(f.complete_ms)},
        {METRIC_GAUGE, "dfs_backup_interval_seconds", "The interval of a mirror's runs; 0 without -every.", r->every_s},
        {METRIC_GAUGE, "dfs_backup_last_run_seconds", "How long the last run took, rounded up.", (f.last_run_ms + 999) / 1000},
        {METRIC_COUNTER, "dfs_backup_runs_total", "Runs that have ended.", f.runs},
        {METRIC_COUNTER, "dfs_backup_failed_runs_total", "Runs that have reported an error.", f.failed_runs},
        {METRIC_COUNTER, "dfs_backup_fetched_bytes_total", "Bytes that those runs have fetched.", f.fetched_bytes},
    };

    for (size_t i = 0; i < sizeof metrics / sizeof *metrics; i++)
        metric_put(metric_family(out, metrics[i].type, metrics[i].name, metrics[i].help), LABELS("backup", f.id), metrics[i].value);
}

static void serve_metrics(struct http_req *req)
{
    struct text_buffer text = {0};

    if (!bytes_eq(req->head.path, BYTES_LIT("/metrics"))) {
        http_reply_text(req, 404, "404 page not found\n");
        return;
    }
    write_metrics(req->server_arg, &text);
    http_reply_begin(req, text.failed ? 500 : 200);
    http_reply_header(req, "Content-Type", BYTES_LIT("text/plain; version=0.0.4"));
    http_reply_bytes(req, bytes_of(text.data, text.failed ? 0 : text.len));
    text_release(&text);
}

static int skip_body(struct http_req *, struct bytes in, size_t *taken)
{
    *taken = in.n;
    return 0;
}

static void do_nothing(struct http_req *)
{
}

static int listen_for_metrics(struct lag_reporter *r, const char *ip, uint32_t port)
{
    static const struct http_handler handler = {
        .on_request = serve_metrics, .on_body = skip_body, .on_end = do_nothing, .on_close = do_nothing};
    static struct http_server *server;
    struct http_server_options h;
    int rc = loop_new("metrics", &r->loop);

    if (rc != 0)
        return rc;
    http_server_options_init(&h);
    h.accept_loop = r->loop;
    h.loops = &r->loop;
    h.loop_count = 1;
    h.host = ip;
    h.port = (uint16_t)port;
    h.max_connections = METRICS_CONNECTIONS;
    h.handler = &handler;
    h.arg = r;
    rc = http_server_new(&h, &server);
    if (rc != 0)
        return rc;
    return loop_start(r->loop);
}

int lag_reporter_start(struct lag_reporter *r, const char *ip, uint32_t port)
{
    pthread_t thread;
    int rc = 0;

    if (port != 0)
        rc = listen_for_metrics(r, ip, port);
    if (rc != 0) /* as in the daemons, the port is not worth failing the start */
        tool_complain("backup", "cannot listen at %s:%u (-metricsPort): %s; continuing without it", ip, port,
                      listener_error_text(rc));
    rc = thread_start(&thread, keep_reporting, r);
    if (rc != 0)
        return tool_complain("backup", "cannot start a thread: %s", dfs_err_text(rc));
    return 0;
}
