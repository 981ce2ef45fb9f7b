/* -metricsPort: /metrics alone, on a listener of its own, with what else runs in this process behind the master's own text.
 *
 * That other part may take longer than a loop's step, so it is written by a worker. */
#include "master/health/health.h"
#include "master/health/master_metrics.h"
#include "master/health/monitor.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "net/sys/work.h"
#include "net/text/text_buffer.h"

/* In the request's memory; the request is held while the worker writes. */
struct metrics_page {
    struct work work;
    struct http_req *r;
    struct text_buffer text;
};

static void write_more(struct work *w)
{
    struct metrics_page *p = CONTAINER_OF(w, struct metrics_page, work);
    const struct monitor *monitor = p->r->server_arg;

    monitor->self->options.more_metrics(&p->text, monitor->self->options.more_metrics_arg);
}

static void send_page(struct metrics_page *p)
{
    if (p->r->dead)
        return;
    http_reply_begin(p->r, p->text.failed ? 500 : 200);
    http_reply_header(p->r, "Content-Type", BYTES_LIT("text/plain; version=0.0.4"));
    http_reply_bytes(p->r, bytes_of(p->text.data, p->text.failed ? 0 : p->text.len));
}

static void on_written(struct work *w)
{
    struct metrics_page *p = CONTAINER_OF(w, struct metrics_page, work);

    send_page(p);
    http_req_drop(p->r);
}

static void render(struct http_req *r)
{
    struct monitor *monitor = r->server_arg;
    struct metrics_page *p = r->user;

    master_metrics(monitor, &p->text);
    if (monitor->self->options.more_metrics == NULL) {
        send_page(p);
        return;
    }
    http_req_hold(r);
    p->work = (struct work){.loop = monitor->loop, .run = write_more, .done = on_written};
    work_submit(monitor->metrics_pool, &p->work);
}

static void on_request(struct http_req *r)
{
    struct monitor *monitor = r->server_arg;
    struct metrics_page *p;

    if (!bytes_eq(r->head.path, BYTES_LIT("/metrics"))) {
        http_reply_text(r, 404, "404 page not found\n");
        return;
    }
    if (!gate_admits(monitor->gate, r, &(struct gate_request){.permission = PERM_STATUS, .port = PORT_METRICS}))
        return;
    p = http_req_alloc(r, sizeof *p);
    if (p == NULL) {
        http_req_abort(r);
        return;
    }
    r->user = p;
    p->r = r;
    health_serve(monitor, r, render);
}

static int on_body(struct http_req *, struct bytes in, size_t *taken)
{
    *taken = in.n;
    return 0;
}

static void on_end(struct http_req *)
{
}

static void on_close(struct http_req *r)
{
    struct metrics_page *p = r->user;

    if (p != NULL)
        text_release(&p->text);
}

const struct http_handler master_metrics_handler = {on_request, on_body, on_end, on_close};
