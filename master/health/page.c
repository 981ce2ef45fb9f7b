/* Queues the requests for the master's web page, and feeds its charts. */
#include "master/health/page.h"

#include <stdlib.h>

#include "master/health/cluster_status.h"
#include "master/health/coding_health.h"
#include "master/health/fs_health.h"
#include "master/health/health.h"
#include "master/health/leader_traffic.h"
#include "master/health/page_tables.h"
#include "master/health/replica_status.h"
#include "master/health/s3_page.h"
#include "master/health/top.h"
#include "master/health/vdisk_health.h"
#include "master/sets/node_health.h"
#include "needle/err.h"
#include "net/http/http_server.h"
#include "net/http/http_util.h"
#include "net/page/frame.h"
#include "net/sys/clock.h"

#define WAITING_MAX 16u

/* In the memory of its request. */
struct reader {
    struct http_req *r;
    struct view view;
    struct collection_table collections;
    struct disk_table disks;
    struct volume_walk walk;
    STAILQ_ENTRY(reader) entry;
};

struct master_page {
    struct monitor *monitor;
    struct timeline *timeline;
    struct metric_histogram response_seconds;
    struct traffic_sum traffic[INTERFACES];
    struct loop_timer timer;
    STAILQ_HEAD(, reader) waiting;
    uint32_t waiting_count;
};

/* ---- history ---- */

/* Each interface has a chart for each pair of its counts.  The master's own charts follow. */
enum { INTERFACE_CHARTS = TRAFFIC_COUNTS / CHART_LINES, ASKED = INTERFACES * INTERFACE_CHARTS, FAILED, TIMES };
static_assert(TIMES < TIMELINE_CHARTS_MAX, "all charts fit");

static void read_counters(void *arg, struct chart_reading *out)
{
    struct master_page *p = arg;
    const uint64_t *counts = p->monitor->self->counts;

    for (unsigned interface = 0; interface < INTERFACES; interface++) {
        const struct traffic *total = traffic_sum_total(&p->traffic[interface], loop_now_ms(p->monitor->loop));
        const struct traffic *copied = health_copied_traffic(p->monitor, (enum interface)interface);

        for (unsigned i = 0; i < TRAFFIC_COUNTS; i++)
            out[interface * INTERFACE_CHARTS + i / CHART_LINES].count[i % CHART_LINES] = total->count[i] + copied->count[i];
    }
    out[ASKED] = (struct chart_reading){.count = {counts[COUNT_ASSIGN], counts[COUNT_LOOKUP]}};
    out[FAILED] = (struct chart_reading){.count = {counts[COUNT_ASSIGN_REFUSED], counts[COUNT_LOOKUP_FAILED]}};
    histogram_snapshot_add(&out[TIMES].times, &p->response_seconds);
}

static const struct timeline_spec history = {
    read_counters,
    {[INTERFACE_BLOBS * INTERFACE_CHARTS] = {"Blobs: throughput", CHART_BYTES_PER_SECOND, {"read", "written"}},
     {"Blobs: requests", CHART_PER_SECOND, {"reads", "writes"}},
     {"Blobs: errors", CHART_PER_SECOND, {"reads", "writes"}},
     [INTERFACE_S3 * INTERFACE_CHARTS] = {"S3: throughput", CHART_BYTES_PER_SECOND, {"read", "written"}},
     {"S3: requests", CHART_PER_SECOND, {"reads", "writes"}},
     {"S3: errors", CHART_PER_SECOND, {"reads", "writes"}},
     [INTERFACE_FS * INTERFACE_CHARTS] = {"File systems: throughput", CHART_BYTES_PER_SECOND, {"read", "written"}},
     {"File systems: requests", CHART_PER_SECOND, {"reads", "writes"}},
     {"File systems: errors", CHART_PER_SECOND, {"reads", "writes"}},
     [INTERFACE_NBD * INTERFACE_CHARTS] = {"Virtual disks: throughput", CHART_BYTES_PER_SECOND, {"read", "written"}},
     {"Virtual disks: requests", CHART_PER_SECOND, {"reads", "writes"}},
     {"Virtual disks: errors", CHART_PER_SECOND, {"reads", "writes"}},
     [ASKED] = {"Master: requests", CHART_PER_SECOND, {"assigns", "lookups"}},
     [FAILED] = {"Master: errors", CHART_PER_SECOND, {"assigns", "lookups"}},
     [TIMES] = {"Master: HTTP latency", CHART_SECONDS, {NULL}}},
};

void master_page_time(struct master_page *p, const struct http_req *r)
{
    metric_observe_ns(&p->response_seconds, clock_mono_ns() - r->start_ns);
}

void master_page_add_traffic(struct master_page *p, enum interface interface, const struct traffic *increase)
{
    traffic_sum_add(&p->traffic[interface], increase, loop_now_ms(p->monitor->loop));
}

int master_page_take_traffic(struct master_page *p, const struct http_params *params)
{
    struct traffic increase;
    uint64_t interface;

    if (http_params_u64(params, "interface", INTERFACES, &interface) != 0)
        return DFS_EINVAL;
    for (enum traffic_count i = 0; i < TRAFFIC_COUNTS; i++)
        if (http_params_u64(params, traffic_count_name(i), 0, &increase.count[i]) != 0)
            return DFS_EINVAL;
    if (interface < INTERFACES)
        master_page_add_traffic(p, (enum interface)interface, &increase);
    load_sources_take_gateway(health_load(p->monitor), params, loop_now_ms(p->monitor->loop));
    return 0;
}

void master_page_put_traffic(struct master_page *p, struct jsonw *w)
{
    struct traffic totals[INTERFACES];

    for (unsigned interface = 0; interface < INTERFACES; interface++)
        totals[interface] = *traffic_sum_total(&p->traffic[interface], loop_now_ms(p->monitor->loop));
    leader_traffic_put(totals, w);
}

/* The charts of gateways appear with their first request. */
static uint32_t unused_charts(const struct master_page *p)
{
    uint32_t unused = 0;

    for (unsigned chart = 0; chart < ASKED; chart++) {
        unsigned interface = chart / INTERFACE_CHARTS;

        if (interface != INTERFACE_BLOBS && traffic_is_zero(&p->traffic[interface].total) &&
            traffic_is_zero(health_copied_traffic(p->monitor, (enum interface)interface)))
            unused |= 1u << chart;
    }
    return unused;
}

/* ---- requests ---- */

enum { BUCKETS, FILE_SYSTEMS, SUBVOLUMES, VDISKS, CONTENT_TABLES };

/* Releases the text. */
static void reply(struct http_req *r, struct text_buffer *text)
{
    http_reply_begin(r, text->failed ? 500 : 200);
    http_reply_header(r, "Content-Type", BYTES_LIT(FRAME_TYPE));
    http_reply_bytes(r, bytes_of(text->data, text->failed ? 0 : text->len));
    text_release(text);
}

/* Whether the loss of one server would lose buckets, file systems or virtual disks. */
static bool has_sole_replicas(const struct topology *t)
{
    TOPOLOGY_FOREACH_NODE (n, t)
        if (n->up && n->health != NULL && n->health->sole.data.needles > n->health->sole.data.files)
            return true;
    return false;
}

static void respond(struct master_page *p, struct reader *reader)
{
    static const char *const documents[] = {"/cluster/health", "/cluster/status", "/dir/status", "/vol/status", NULL};
    struct monitor *monitor = p->monitor;
    struct text_buffer text = {0};
    struct table servers, tenants, contents[CONTENT_TABLES] = {0};
    struct frame f = {.role = "master",
                      .server = monitor->self->address,
                      .start_s = monitor->self->start_s,
                      .now_s = loop_wall_s(monitor->loop),
                      .view = &reader->view,
                      .findings = health_findings(monitor),
                      .has_sole_replicas = has_sole_replicas(monitor->topology),
                      .timeline = p->timeline,
                      .locations = &servers,
                      .collections = &reader->collections.table,
                      .volumes = &reader->walk.table,
                      .documents = documents,
                      .contents = contents,
                      .content_count = CONTENT_TABLES,
                      .disks = &reader->disks.table,
                      .hidden_charts = unused_charts(p)};

    page_table_of_servers(monitor, f.view, &servers);
    page_table_of_tenants(monitor, health_load(monitor), f.view, &tenants);
    page_table_of_buckets(monitor, f.view, &reader->collections, &contents[BUCKETS]);
    page_table_of_file_systems(monitor, f.view, &contents[FILE_SYSTEMS]);
    page_table_of_subvolumes(monitor->journals, f.view, &contents[SUBVOLUMES]);
    page_table_of_vdisks(monitor, f.view, &contents[VDISKS]);
    frame_begin(&f, &text);
    table_write(&tenants, &text);
    s3_cluster_page(monitor, f.view, &text);
    cluster_status_page(monitor, &text);
    replica_status_page(monitor, &text);
    coding_status_page(monitor, &text);
    frame_end(&f, &text);
    reply(reader->r, &text);
    table_release(&servers);
    table_release(&tenants);
    for (size_t i = 0; i < CONTENT_TABLES; i++)
        table_release(&contents[i]);
}

static void release_tables(struct reader *reader)
{
    collection_walk_release(&reader->collections.walk);
    table_release(&reader->collections.table);
    table_release(&reader->disks.table);
    table_release(&reader->walk.table);
}

static void dismiss_first(struct master_page *p)
{
    struct reader *first = STAILQ_FIRST(&p->waiting);

    STAILQ_REMOVE_HEAD(&p->waiting, entry);
    p->waiting_count--;
    release_tables(first);
    http_req_drop(first->r);
}

/* Returns true when the request is finished. */
static bool advance(struct master_page *p, struct reader *reader)
{
    if (reader->r->dead)
        return true;
    if (!page_table_of_disks(p->monitor, &reader->view, &reader->disks) ||
        !page_table_of_volumes(p->monitor, &reader->view, &reader->walk) ||
        !page_table_of_collections(p->monitor->inventory, &reader->view, &reader->collections))
        return false;
    respond(p, reader);
    return true;
}

static void on_timer(void *arg)
{
    struct master_page *p = arg;

    if (advance(p, STAILQ_FIRST(&p->waiting)))
        dismiss_first(p);
    if (p->waiting_count > 0)
        loop_timer_set(&p->timer, 0);
}

void master_page_serve(struct master_page *p, struct http_req *r)
{
    if (bytes_eq(r->head.query, BYTES_LIT(FRAME_SYMPTOMS_QUERY))) {
        struct text_buffer text = {0};

        frame_write_symptoms(&text);
        reply(r, &text);
        return;
    }
    struct reader *reader = p->waiting_count < WAITING_MAX ? http_req_alloc(r, sizeof *reader) : NULL;

    if (reader == NULL) {
        http_reply_error(r, 503, "too many requests are waiting for this page; /cluster/health responds immediately");
        return;
    }
    reader->r = r;
    view_parse(&reader->view, r->head.query);
    if (advance(p, reader)) {
        release_tables(reader);
        return;
    }
    http_req_hold(r);
    STAILQ_INSERT_TAIL(&p->waiting, reader, entry);
    if (p->waiting_count++ == 0)
        loop_timer_set(&p->timer, 0);
}

/* ---- lifecycle ---- */

int master_page_new(struct monitor *monitor, struct master_page **out)
{
    struct master_page *p = calloc(1, sizeof *p);

    if (p == NULL || timeline_new(monitor->loop, &history, p, &p->timeline) != 0) {
        free(p);
        return DFS_ENOMEM;
    }
    p->monitor = monitor;
    STAILQ_INIT(&p->waiting);
    loop_timer_init(&p->timer, monitor->loop, on_timer, p);
    *out = p;
    return 0;
}

void master_page_stop(struct master_page *p)
{
    while (p != NULL && p->waiting_count > 0) {
        struct http_req *r = STAILQ_FIRST(&p->waiting)->r;

        if (!r->dead)
            http_reply_error(r, 503, "this master is stopping");
        dismiss_first(p);
    }
}

void master_page_free(struct master_page *p)
{
    if (p == NULL)
        return;
    loop_timer_release(&p->timer);
    timeline_free(p->timeline);
    free(p);
}
