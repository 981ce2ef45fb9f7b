/* Builds the tables and charts of the volume server's web page. */
#include "volume/health/page.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/page/html.h"
#include "net/sys/clock.h"
#include "volume/health/health_check.h"
#include "volume/health/sources.h"
#include "volume/health/volume_findings.h"

/* ---- history ---- */

enum { REQUESTS, TRAFFIC, FAILURES, READS, WRITES, FLUSHES };

static void read_counters(void *arg, struct chart_reading *out)
{
    static const enum http_method methods[] = {HTTP_GET, HTTP_HEAD, HTTP_POST, HTTP_PUT, HTTP_DELETE};
    const struct health_sources *s = arg;
    const struct server_metrics *m = &s->data->metrics;

    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        bool writes = methods[i] != HTTP_GET && methods[i] != HTTP_HEAD;

        out[REQUESTS].count[writes] += server_metrics_requests(m, methods[i]);
        out[FAILURES].count[writes] += server_metrics_failures(m, methods[i]);
        histogram_snapshot_add(&out[writes ? WRITES : READS].times, &m->seconds[methods[i]]);
    }
    out[TRAFFIC] = (struct chart_reading){.count = {metric_value(&m->bytes_out), metric_value(&m->bytes_in)}};
    for (uint32_t i = 0; i < store_location_count(s->store); i++) {
        struct location_info dir;

        store_location_info(s->store, i, &dir);
        if (dir.flush_seconds != NULL)
            histogram_snapshot_add(&out[FLUSHES].times, dir.flush_seconds);
    }
}

const struct timeline_spec volume_page_history = {
    read_counters,
    {[REQUESTS] = {"Requests", CHART_PER_SECOND, {"reads", "writes, deletes"}},
     [TRAFFIC] = {"Traffic", CHART_BYTES_PER_SECOND, {"sent", "received"}},
     [FAILURES] = {"Failures (500, 503, 507)", CHART_PER_SECOND, {"reads", "writes, deletes"}},
     [READS] = {"Read latency", CHART_SECONDS, {NULL}},
     [WRITES] = {"Write and delete latency", CHART_SECONDS, {NULL}},
     [FLUSHES] = {"Flush latency", CHART_SECONDS, {NULL}}},
};

/* ---- tables ---- */

static const struct table_spec dirs_spec = {
    "folders", "Directories", "Path or state", VIEW_LOCATIONS,
    {{"Directory", COLUMN_TEXT}, {"State", COLUMN_STATE}, {"Volumes", COLUMN_COUNT}, {"Free slots", COLUMN_COUNT},
     {"Disk", COLUMN_BYTES}, {"Free", COLUMN_BYTES}, {"Used", COLUMN_PERCENT}, {"Trash", COLUMN_BYTES}},
};

static const struct table_spec volumes_spec = {
    "volumes", "Volumes", "Id, collection, state", VIEW_VOLUMES,
    {{"Volume", COLUMN_ID}, {"State", COLUMN_STATE}, {"Collection", COLUMN_TEXT}, {"Replication", COLUMN_TEXT},
     {"Directory", COLUMN_TEXT}, {"Blobs", COLUMN_COUNT}, {"Size", COLUMN_BYTES}, {"Deleted", COLUMN_BYTES}},
};

/* NULL: none. */
static const struct finding *worst_finding(const struct findings *all, const struct location_info *l)
{
    for (const struct finding *f = all->list; f < all->list + all->count; f++)
        if (f->dir == l->dir)
            return f;
    return NULL;
}

static void offer_dir(const struct findings *all, const struct location_info *l, struct table *table)
{
    const struct finding *f = worst_finding(all, l);
    const char *usable = f == NULL                  ? "in use"
                         : f->kind == FINDING_SLOW  ? "slow"
                         : f->kind == FINDING_SPACE ? "filling up"
                                                    : "in use";
    bool bad_disk = l->disk.state != DISK_HEALTHY;
    const char *state = l->offline ? "missing" : l->low_space ? "full" : l->loading ? "loading" : usable;
    struct table_row row = {
        .severity = f != NULL                                ? f->severity
                    : bad_disk || l->offline || l->low_space ? SEVERITY_AT_RISK
                                                             : SEVERITY_FINE,
        .unmeasured = l->offline,
        .cells = {{.text = l->dir_as_given}, {.text = bad_disk ? disk_state_name(l->disk.state) : state}, {.number = l->volumes},
                  {.number = l->free_slots}, {.number = l->total_bytes}, {.number = l->free_bytes},
                  {.number = percent_used(l->free_bytes, l->total_bytes)}, {.number = l->trash_bytes}},
    };

    table_offer(table, &row);
}

static void offer_volume(const struct health_sources *s, const struct volume_info *v, const char *dir, struct table *table)
{
    struct volume_verdict verdict = volume_verdict_of(s, v);
    char replication[4] = "";
    struct table_row row = {
        .severity = verdict.severity,
        .unmeasured = (v->no_write & (VOLUME_LOADING | VOLUME_BROKEN)) != 0,
        .cells = {{.number = v->id}, {.text = verdict.state}, {.text = v->collection}, {.text = replication}, {.text = dir},
                  {.number = v->live_count}, {.number = v->dat_bytes}, {.number = v->deleted_bytes}},
    };

    if (!row.unmeasured)
        replica_placement_format(v->placement, replication);
    table_offer(table, &row);
}

static int fill_tables(const struct health_sources *s, const struct findings *findings, struct table *dirs,
                       struct table *volumes)
{
    struct volume_info *all;
    uint32_t count;
    int rc = store_snapshot(s->store, &all, &count);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < store_location_count(s->store); i++) {
        struct location_info dir;

        store_location_info(s->store, i, &dir);
        if (location_is_listed(&dir))
            offer_dir(findings, &dir, dirs);
        for (const struct volume_info *v = all; v < all + count; v++)
            if (v->location_index == i)
                offer_volume(s, v, dir.dir_as_given, volumes);
    }
    free(all);
    return 0;
}

static int write_status(const struct health_sources *s, struct bytes query, struct text_buffer *out)
{
    static const char *const documents[] = {"/health", "/status", NULL};
    struct findings *findings = health_check_findings(s);
    struct table dirs, volumes;
    struct view view;
    struct frame f = {.role = "volume server", .server = s->node->self_url, .start_s = s->node->start_s, .now_s = clock_wall_s(),
                      .view = &view, .findings = findings, .timeline = s->timeline, .locations = &dirs, .volumes = &volumes,
                      .documents = documents, .caveat = "This page covers one server. A master's page covers the whole cluster."};
    int rc;

    view_parse(&view, query);
    table_init(&dirs, &dirs_spec, &view);
    table_init(&volumes, &volumes_spec, &view);
    rc = findings != NULL ? fill_tables(s, findings, &dirs, &volumes) : DFS_ENOMEM;
    if (rc == 0) {
        frame_begin(&f, out);
        frame_end(&f, out);
    }
    table_release(&volumes);
    table_release(&dirs);
    free(findings);
    return out->failed ? DFS_ENOMEM : rc;
}

int volume_page_write(const struct health_sources *s, struct bytes query, struct text_buffer *out)
{
    if (!bytes_eq(query, BYTES_LIT(FRAME_SYMPTOMS_QUERY)))
        return write_status(s, query, out);
    frame_write_symptoms(out);
    return out->failed ? DFS_ENOMEM : 0;
}
