/* Paths with a fixed meaning: health, status, counters, the page for people, and what release 0.76 asked for. */
#include "volume/health/volume_status.h"

#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/findings_format.h"
#include "net/health/peer_probe.h"
#include "net/health/process_metrics.h"
#include "net/sys/clock.h"
#include "net/text/jsonw.h"
#include "net/tls/setup.h"
#include "net/version.h"
#include "volume/base/tasks.h"
#include "volume/engine/store_space.h"
#include "volume/engine/store_usage.h"
#include "volume/health/health_check.h"
#include "volume/health/page.h"
#include "volume/health/probe_response.h"
#include "volume/health/sources.h"
#include "volume/heartbeat/heartbeat.h"
#include "volume/holder/holder.h"
#include "volume/maintenance/auto_vacuum.h"
#include "volume/maintenance/scrub.h"
#include "volume/repair/repairer.h"
#include "volume/sets/sets_lifecycle.h"

#define WAITING_SCANS_MAX 4u

/* A page that is rendered on the work pool: a thousand volumes take longer than a step of a loop may. */
struct page {
    struct vs_request q;
    struct http_req *r;
    const struct health_sources *sources;
    struct work work;
    const char *type;
    bool pretty;
    bool scans; /* the data directories, which the public port does not offer */
    int (*render)(const struct health_sources *s, struct page *p);
    struct text_buffer text;
    int rc;
};

static const char *const durability_names[] = {
    [DURABILITY_NONE] = "none",
    [DURABILITY_PACED] = "paced",
    [DURABILITY_GROUP] = "group",
};

static int take_json(struct page *p, struct jsonw *w)
{
    struct bytes b;
    int rc = jsonw_done(w, &b);
    if (rc == 0) {
        p->text.data = malloc(b.n + 1);
        if (p->text.data == NULL) {
            rc = DFS_ENOMEM;
        } else {
            memcpy(p->text.data, b.p, b.n);
            p->text.data[b.n] = '\0';
            p->text.len = b.n;
        }
    }
    jsonw_release(w);
    return rc;
}

/* ---- documents ---- */
static void put_placement(struct jsonw *w, struct replica_placement rp)
{
    jsonw_put_object(w, "ReplicaPlacement");
    if (rp.same_rack != 0)
        jsonw_put_u64(w, "node", rp.same_rack);
    if (rp.other_racks != 0)
        jsonw_put_u64(w, "rack", rp.other_racks);
    if (rp.other_data_centers != 0)
        jsonw_put_u64(w, "dc", rp.other_data_centers);
    jsonw_object_end(w);
}

static void put_volume(struct jsonw *w, const struct store *store, const struct volume_info *v)
{
    jsonw_object(w);
    jsonw_put_str(w, "Collection", v->collection);
    jsonw_put_str(w, "DiskType", store_disk_type(store, v->location_index));
    jsonw_put_str(w, "RemoteStorageName", "");
    put_placement(w, v->placement);
    jsonw_put_object(w, "Ttl");
    jsonw_put_u64(w, "Count", v->ttl.count);
    jsonw_put_u64(w, "Unit", v->ttl.unit);
    jsonw_object_end(w);
    jsonw_put_u64(w, "Size", v->dat_bytes);
    jsonw_put_u64(w, "DeletedByteCount", v->deleted_bytes);
    if (collection_may_have_holes(v->role))
        jsonw_put_u64(w, "PunchedByteCount", v->punched_bytes);
    jsonw_put_u64(w, "ModifiedAtSecond", v->last_modified_s);
    jsonw_put_u64(w, "Id", v->id);
    jsonw_put_u64(w, "DiskId", v->location_index);
    jsonw_put_u64(w, "CompactRevision", v->compact_revision);
    jsonw_put_u64(w, "FileCount", v->file_count);
    jsonw_put_u64(w, "DeleteCount", v->delete_count);
    jsonw_put_u64(w, "Version", v->version);
    jsonw_put_bool(w, "ReadOnly", v->no_write != 0);
    jsonw_put_bool(w, "ReadOnlyCanDelete", volume_takes_deletes_only(v->no_write));
    jsonw_put_u64(w, "LiveCount", v->live_count);
    jsonw_put_u64(w, "CorruptCount", v->corrupt_count);
    jsonw_put_u64(w, "CutBytes", v->cut_bytes);
    jsonw_put_bool(w, "Loading", (v->no_write & VOLUME_LOADING) != 0);
    if (v->reason[0] != '\0')
        jsonw_put_str(w, "Reason", v->reason);
    jsonw_object_end(w);
}

/* How writes are held to the disk's speed. */
static void put_pacing(struct jsonw *w, const struct location_info *loc)
{
    jsonw_put_object(w, "pacing");
    jsonw_put_u64(w, "dirty_bytes", loc->dirty_bytes);
    jsonw_put_u64(w, "window_bytes", loc->window_bytes);
    jsonw_put_u64(w, "waiting_uploads", loc->waiting);
    jsonw_put_double(w, "paced_seconds", (double)loc->paced_ns / 1e9);
    jsonw_put_u64(w, "flushes", metric_observed(loc->flush_seconds));
    jsonw_put_double(w, "flush_p50_ms", (double)metric_quantile_ns(loc->flush_seconds, 0.50) / 1e6);
    jsonw_put_double(w, "flush_p99_ms", (double)metric_quantile_ns(loc->flush_seconds, 0.99) / 1e6);
    jsonw_put_u64(w, "flush_errors", loc->flush_errors);
    jsonw_put_u64(w, "direct_bytes", loc->direct_bytes);
    jsonw_object_end(w);
}

static void put_disks(struct jsonw *w, const struct health_sources *s, bool old_names)
{
    jsonw_put_array(w, "DiskStatuses");
    for (uint32_t i = 0; i < store_location_count(s->store); i++) {
        struct location_info loc;
        memset(&loc, 0, sizeof loc);
        store_location_df(s->store, i, &loc);
        if (!location_is_listed(&loc))
            continue;
        uint64_t used = loc.total_bytes > loc.free_bytes ? loc.total_bytes - loc.free_bytes : 0;
        double percent = loc.total_bytes > 0 ? 100.0 * (double)loc.free_bytes / (double)loc.total_bytes : 0;
        jsonw_object(w);
        jsonw_put_str(w, old_names ? "Dir" : "dir", loc.dir);
        jsonw_put_u64(w, old_names ? "All" : "all", loc.total_bytes);
        jsonw_put_u64(w, old_names ? "Used" : "used", used);
        jsonw_put_u64(w, old_names ? "Free" : "free", loc.free_bytes);
        if (!old_names) {
            jsonw_put_double(w, "percent_free", percent);
            jsonw_put_double(w, "percent_used", 100.0 - percent);
            jsonw_put_str(w, "disk_type", disk_type_shown(store_disk_type(s->store, i)));
            jsonw_put_u64(w, "max_volumes", loc.max_volumes);
            jsonw_put_u64(w, "free_slots", loc.free_slots);
            jsonw_put_u64(w, "attic_bytes", loc.trash_bytes);
            jsonw_put_bool(w, "low_space", loc.low_space);
            jsonw_put_bool(w, "offline", loc.offline);
            jsonw_put_bool(w, "loading", loc.loading);
            jsonw_put_str(w, "health", disk_state_name(loc.disk.state));
            if (loc.flush_seconds != NULL)
                put_pacing(w, &loc);
        }
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

/* Files named like volumes that are none of the above. */
static int put_taken(struct jsonw *w, const struct health_sources *s)
{
    struct taken_id *taken;
    uint32_t n;
    int rc = store_taken_ids(s->store, &taken, &n);
    if (rc != 0)
        return rc;
    jsonw_put_array(w, "TakenIds");
    for (uint32_t i = 0; i < n; i++) {
        jsonw_object(w);
        jsonw_put_u64(w, "Id", taken[i].id);
        jsonw_put_u64(w, "DiskId", taken[i].location_index);
        jsonw_put_str(w, "File", taken[i].name);
        jsonw_put_str(w, "What", taken[i].what);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    free(taken);
    return 0;
}

static int render_status(const struct health_sources *s, struct page *p)
{
    struct volume_info *v = NULL;
    uint32_t n = 0;
    int rc = store_snapshot(s->store, &v, &n);
    if (rc != 0)
        return rc;
    struct jsonw w;
    jsonw_init(&w, p->pretty);
    jsonw_object(&w);
    gate_status(s->gate, &w);
    put_disks(&w, s, false);
    jsonw_put_str(&w, "Version", DFS_NAME_AND_VERSION);
    jsonw_put_str(&w, "Durability", durability_names[s->node->o.durability]);
    tls_status(&w);
    heartbeat_status(s->heartbeat, &w);
    auto_vacuum_status(s->auto_vacuum, &w);
    scrub_status(s->scrub, &w);
    holder_status(s->holder, &w);
    jsonw_put_array(&w, "Tasks");
    tasks_status(sets_tasks(s->sets), &w);
    repairer_status(s->repairer, &w);
    jsonw_array_end(&w);
    jsonw_put_array(&w, "Volumes");
    for (uint32_t i = 0; i < n; i++)
        put_volume(&w, s->store, &v[i]);
    jsonw_array_end(&w);
    free(v);
    sets_status(s->sets, s->store, &w);
    rc = put_taken(&w, s);
    jsonw_object_end(&w);
    int json_rc = take_json(p, &w);
    return rc != 0 ? rc : json_rc;
}

/* A directory that cannot be scanned completely does not hide the others. */
static void put_usage(struct jsonw *w, struct store *store)
{
    char error[400] = "";

    jsonw_put_array(w, "Usage");
    for (uint32_t i = 0; i < store_location_count(store); i++) {
        struct location_info loc;
        struct usage_list list = {0};

        store_location_info(store, i, &loc);
        int rc = location_is_listed(&loc) ? store_scan_usage(store, i, &list) : 0;

        if (rc != 0)
            snprintf(error, sizeof error, "cannot scan all of '%.200s': %s", loc.dir_as_given, dfs_err_text(rc));
        for (const struct file_usage *u = list.entries; u < list.entries + list.count; u++) {
            jsonw_object(w);
            jsonw_put_str(w, "Kind", u->kind);
            jsonw_put_u64(w, "Bytes", u->bytes);
            if (u->volume_id != 0) {
                jsonw_put_str(w, "Collection", u->collection);
                jsonw_put_printf(w, "Part", "%u%s", u->volume_id, u->shard);
                jsonw_put_u64(w, "GarbageBytes", u->garbage_bytes);
                jsonw_put_u64(w, "TrashBytes", u->trash_bytes);
                jsonw_put_u64(w, "ExpiresAt", u->expires_s);
            }
            jsonw_object_end(w);
        }
        free(list.entries);
    }
    jsonw_array_end(w);
    if (error[0] != '\0')
        jsonw_put_str(w, "UsageError", error);
}

static int render_disk(const struct health_sources *s, struct page *p)
{
    struct jsonw w;
    jsonw_init(&w, p->pretty);
    jsonw_object(&w);
    put_disks(&w, s, true);
    if (p->scans)
        put_usage(&w, s->store);
    jsonw_put_str(&w, "Version", DFS_NAME_AND_VERSION);
    jsonw_object_end(&w);
    return take_json(p, &w);
}

static int render_counter(const struct health_sources *s, struct page *p)
{
    const struct server_metrics *m = &s->data->metrics;
    uint64_t reads = server_metrics_requests(m, HTTP_GET) + server_metrics_requests(m, HTTP_HEAD);
    uint64_t writes = server_metrics_requests(m, HTTP_POST) + server_metrics_requests(m, HTTP_PUT);
    uint64_t deletes = server_metrics_requests(m, HTTP_DELETE);
    struct jsonw w;
    jsonw_init(&w, p->pretty);
    jsonw_object(&w);
    jsonw_put_object(&w, "Counters");
    jsonw_put_u64(&w, "Requests", reads + writes + deletes);
    jsonw_put_u64(&w, "Connections", s->data->main_port->http != NULL ? http_server_connections(s->data->main_port->http) : 0);
    jsonw_put_u64(&w, "AssignRequests", 0);
    jsonw_put_u64(&w, "ReadRequests", reads);
    jsonw_put_u64(&w, "WriteRequests", writes);
    jsonw_put_u64(&w, "DeleteRequests", deletes);
    jsonw_put_u64(&w, "BytesIn", metric_value(&m->bytes_in));
    jsonw_put_u64(&w, "BytesOut", metric_value(&m->bytes_out));
    jsonw_object_end(&w);
    jsonw_put_str(&w, "Version", DFS_NAME_AND_VERSION);
    jsonw_object_end(&w);
    return take_json(p, &w);
}

void server_memory(struct server_memory *m)
{
    struct sysinfo si;
    struct rusage ru;
    memset(m, 0, sizeof *m);
    if (sysinfo(&si) == 0) {
        m->all_bytes = (uint64_t)si.totalram * si.mem_unit;
        m->free_bytes = (uint64_t)si.freeram * si.mem_unit;
    }
    if (getrusage(RUSAGE_SELF, &ru) == 0)
        m->self_bytes = (uint64_t)ru.ru_maxrss * 1024;
    m->heap_bytes = mallinfo2().uordblks;
}

static int render_memory(const struct health_sources *s, struct page *p)
{
    struct server_memory m;
    struct jsonw w;
    server_memory(&m);
    jsonw_init(&w, p->pretty);
    jsonw_object(&w);
    jsonw_put_object(&w, "Memory");
    jsonw_put_u64(&w, "Goroutines", s->data->loop_count + 1);
    jsonw_put_u64(&w, "All", m.all_bytes);
    jsonw_put_u64(&w, "Used", m.all_bytes - m.free_bytes);
    jsonw_put_u64(&w, "Free", m.free_bytes);
    jsonw_put_u64(&w, "Self", m.self_bytes);
    jsonw_put_u64(&w, "Heap", m.heap_bytes);
    jsonw_put_u64(&w, "Stack", 0);
    jsonw_object_end(&w);
    jsonw_put_str(&w, "Version", DFS_NAME_AND_VERSION);
    jsonw_object_end(&w);
    return take_json(p, &w);
}

/* Says only that the process answers.  Whether it can do its work is said by /healthz and /readyz. */
static int render_health(const struct health_sources *, struct page *p)
{
    struct jsonw w;
    jsonw_init(&w, p->pretty);
    jsonw_object(&w);
    jsonw_put_str(&w, "Version", DFS_NAME_AND_VERSION);
    jsonw_object_end(&w);
    return take_json(p, &w);
}

static int render_findings(const struct health_sources *s, struct page *p)
{
    struct jsonw w;
    jsonw_init(&w, p->pretty);
    jsonw_object(&w);
    health_check_status(s->health_check, &w);
    phases_status(s->data, &w);
    jsonw_object_end(&w);
    return take_json(p, &w);
}

void vs_metrics(const struct health_sources *s, struct text_buffer *out)
{
    server_metrics_write(s->data, out);
    gate_metrics(s->gate, out);
    store_metrics(s->store, out);
    auto_vacuum_metrics(s->auto_vacuum, out);
    scrub_metrics(s->scrub, out);
    holder_metrics(s->holder, out);
    repairer_metrics(s->repairer, out);
    health_check_metrics(s->health_check, out);
    phases_metrics(s->data, out);
    tls_metrics(out);
    process_metrics(out);
}

static int render_metrics(const struct health_sources *s, struct page *p)
{
    vs_metrics(s, &p->text);
    return p->text.failed ? DFS_ENOMEM : 0;
}

static int render_all_metrics(const struct health_sources *s, struct page *p)
{
    const struct volume_options *o = &s->node->o;

    if (o->more_metrics != NULL)
        o->more_metrics(&p->text, o->more_metrics_arg);
    return render_metrics(s, p);
}

static int render_ui(const struct health_sources *s, struct page *p)
{
    return volume_page_write(s, p->r->head.query, &p->text);
}

/* ---- serving a page ---- */
static void run_page(struct work *w)
{
    struct page *p = CONTAINER_OF(w, struct page, work);
    p->rc = p->render(p->sources, p);
}

static void done_page(struct work *w)
{
    struct page *p = CONTAINER_OF(w, struct page, work);
    struct http_req *r = p->r;
    if (r->dead) {
    } else if (p->rc != 0) {
        vs_reply_error(r, 503, "%s", dfs_err_text(p->rc));
    } else {
        vs_reply_begin(r, 200);
        http_reply_header(r, "Content-Type", bytes_str(p->type));
        http_reply_header(r, "X-Content-Type-Options", BYTES_LIT("nosniff"));
        http_reply_bytes(r, bytes_of(p->text.data, p->text.len));
    }
    http_req_drop(r);
}

static void close_page(struct http_req *r)
{
    struct page *p = r->user;
    text_release(&p->text);
}

static void page_start(struct http_req *r, const struct health_sources *s, const char *type,
                       int (*render)(const struct health_sources *s, struct page *p))
{
    struct http_params *params;
    struct page *p;
    if (vs_params(r, &params) != 0)
        return;
    bool pretty = params != NULL && http_params_get(params, "pretty").n > 0;
    bool scans = render == render_disk && params != NULL && http_params_bool(params, "usage", false) &&
                 vs_port_of(r)->kind == PORT_MAIN;
    if (params != NULL)
        http_params_release(params);
    if (scans && work_pending(s->scanner) >= WAITING_SCANS_MAX) {
        vs_reply_error(r, 503, "too many scans of the data directories are waiting");
        return;
    }
    p = http_req_alloc(r, sizeof *p);
    if (p == NULL) {
        vs_reply_error(r, 503, "out of memory");
        return;
    }
    p->q.on_close = close_page;
    p->r = r;
    p->sources = s;
    p->type = type;
    p->render = render;
    p->pretty = pretty;
    p->scans = scans;
    p->work = (struct work){.loop = r->loop, .run = run_page, .done = done_page};
    r->user = p;
    http_req_hold(r);
    work_submit(scans ? s->scanner : vs_of(r)->pool, &p->work);
}

void vs_page_status(struct http_req *r, const struct health_sources *s)
{
    page_start(r, s, "application/json", render_status);
}

void vs_page_findings(struct http_req *r, const struct health_sources *s)
{
    page_start(r, s, "application/json", render_findings);
}

void vs_page_disk_stats(struct http_req *r, const struct health_sources *s)
{
    page_start(r, s, "application/json", render_disk);
}

void vs_page_counter_stats(struct http_req *r, const struct health_sources *s)
{
    page_start(r, s, "application/json", render_counter);
}

void vs_page_memory_stats(struct http_req *r, const struct health_sources *s)
{
    page_start(r, s, "application/json", render_memory);
}

void vs_page_health_stats(struct http_req *r, const struct health_sources *s)
{
    page_start(r, s, "application/json", render_health);
}

void vs_page_ui(struct http_req *r, const struct health_sources *s)
{
    page_start(r, s, FRAME_TYPE, render_ui);
}

#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"

void vs_page_metrics(struct http_req *r, const struct health_sources *s)
{
    page_start(r, s, METRICS_TYPE, render_metrics);
}

void vs_page_all_metrics(struct http_req *r, const struct health_sources *s)
{
    page_start(r, s, METRICS_TYPE, render_all_metrics);
}

/* ---- health: this process and its disks, nothing else ---- */
static bool is_alive(const struct health_sources *s)
{
    uint32_t online = 0, n = store_location_count(s->store);
    for (uint32_t i = 0; i < n; i++) {
        struct location_info loc;
        memset(&loc, 0, sizeof loc);
        store_location_info(s->store, i, &loc);
        online += !loc.offline;
    }
    return !atomic_load(&s->node->stopping) && online > 0;
}

void vs_page_health(struct http_req *r, const struct health_sources *s)
{
    int status = is_alive(s) ? 200 : 503;

    if (bytes_eq(r->head.query, BYTES_LIT(PEER_PROBE_QUERY)))
        probe_respond(r, s, status);
    else
        vs_reply_empty(r, status);
}

void vs_page_ready(struct http_req *r, const struct health_sources *s)
{
    bool ready = is_alive(s) && !store_loading(s->store) && heartbeat_connected(s->heartbeat);
    char text[FINDINGS_BRIEF_MAX];
    health_check_brief(s->health_check, text);
    http_reply_text(r, ready ? 200 : 503, "%s", text);
}

/* NULL if there is none.  Whether other nodes are up plays no part, so the loss of one makes no other unready. */
static const char *obstacle_to_serving(const struct health_sources *s)
{
    const struct volume_options *o = &s->node->o;

    if (!is_alive(s))
        return "the volume server is stopping, or has no data directory";
    if (!health_check_has_caught_up(s->health_check))
        return "the volume server has not yet found the leader, or its replicas are catching up";
    if (o->gateways_serve != NULL && !o->gateways_serve(o->more_metrics_arg))
        return "the S3 gateway is not ready";
    return NULL;
}

void vs_page_serving(struct http_req *r, const struct health_sources *s)
{
    const char *obstacle = obstacle_to_serving(s);

    http_reply_text(r, obstacle == NULL ? 200 : 503, "%s\n", obstacle == NULL ? "serving" : obstacle);
}

void vs_page_favicon(struct http_req *r, const struct health_sources *)
{
    vs_reply_begin(r, 204);
    http_reply_header(r, "Cache-Control", BYTES_LIT("max-age=86400"));
    http_reply_bytes(r, BYTES_NONE);
}
