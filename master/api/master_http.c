/* The master's HTTP API: a table of routes, and what each answers. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "master/admin/collection_delete.h"
#include "master/api/legacy_shards_api.h"
#include "master/api/master_req.h"
#include "master/api/relay_http.h"
#include "master/assign/assign.h"
#include "master/assign/assign_error.h"
#include "master/base/emptied_volumes.h"
#include "master/base/key_reports.h"
#include "master/health/cluster_status.h"
#include "master/health/health.h"
#include "master/health/master_metrics.h"
#include "master/health/master_status.h"
#include "master/health/mirror_health.h"
#include "master/health/page.h"
#include "master/health/top.h"
#include "master/inventory/inventory.h"
#include "master/lookup/collections.h"
#include "master/lookup/lookup.h"
#include "master/sets/listing.h"
#include "master/sets/port_check.h"
#include "master/sets/verdict.h"
#include "master/vacuum/vacuum.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "net/health/findings_format.h"
#include "net/health/process_metrics.h"
#include "net/http/access_log.h"
#include "net/http/http_form.h"
#include "net/keyring.h"
#include "net/sys/process.h"
#include "net/version.h"
#include "net/wire_phrases.h"

/* SeaweedFS looks at the method on few routes only, and its clients use any: DELETE for a vacuum, POST to assign. */
enum route_flag {
    ROUTE_CORS = 1 << 0,   /* browsers may ask from other origins */
    ROUTE_GET = 1 << 1,    /* GET and HEAD alone */
    ROUTE_SUBMIT = 1 << 2, /* POST and PUT alone */
    ROUTE_LOCAL = 1 << 3,  /* with local=true the master that is asked says what it knows itself */
    ROUTE_HEALTH = 1 << 4, /* it shows the findings: a follower fetches the leader's first */
};

/* ---- status documents ---- */

static void run_dir_status(struct master_req *q)
{
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    status_dir(q->api->monitor, &w);
    master_reply_json(q, 200, &w);
}

/* The answer is made in one step of the loop: so many copies would take two seconds, and then pass JSONW_BYTES_MAX. */
#define VOL_STATUS_COPIES_MAX 990000u

static void run_vol_status(struct master_req *q)
{
    struct placement_filter f = {http_params_get(&q->params, "dataCenter"), http_params_get(&q->params, "rack"),
                                 http_params_get(&q->params, "dataNode"), COLLECTION_USER};
    uint64_t copies = 0;
    struct jsonw w;

    for (const struct data_node *n = q->api->topology->nodes; n != NULL; n = n->next)
        copies += placement_filter_match(&f, n) ? n->volume_count : 0;
    if (copies > VOL_STATUS_COPIES_MAX) {
        http_reply_error(q->http, 406,
                         "%llu volumes are too many for one response (limit %u): ask for a dataCenter, a rack or a dataNode",
                         (unsigned long long)copies, VOL_STATUS_COPIES_MAX);
        return;
    }
    jsonw_init(&w, master_req_pretty(q));
    status_volumes(q->api->monitor, &f, &w);
    master_reply_json(q, 200, &w);
}

static void run_vol_sets(struct master_req *q)
{
    struct bytes one = http_params_get(&q->params, "volumeId"), from = one.n != 0 ? one : http_params_get(&q->params, "from");
    uint32_t first = 0;
    struct jsonw w;

    if (from.n != 0 && volume_id_parse(from, &first) != 0) {
        http_reply_error(q->http, 400, "'%.*s' is not a volume id", BYTES_SHOWN(from, 100));
        return;
    }
    jsonw_init(&w, master_req_pretty(q));
    listing_json(q->api->controller, first, one.n != 0 ? first : UINT32_MAX, &w);
    master_reply_json(q, 200, &w);
}

static void run_node_ls(struct master_req *q)
{
    inventory_serve(q->api->inventory, &inventory_nodes, q->http, &q->params);
}

static void run_disk_ls(struct master_req *q)
{
    inventory_serve(q->api->inventory, &inventory_disks, q->http, &q->params);
}

static void run_volume_ls(struct master_req *q)
{
    inventory_serve(q->api->inventory, &inventory_volumes, q->http, &q->params);
}

static void run_collection_ls(struct master_req *q)
{
    inventory_serve(q->api->inventory, &inventory_collections, q->http, &q->params);
}

static void run_cluster_status(struct master_req *q)
{
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    cluster_status_json(q->api->monitor, gate_lists_sender(q->api->gate, q->http), &w);
    master_reply_json(q, 200, &w);
}

static void refuse_as_offline(struct master_req *q, const char *collection)
{
    http_reply_error(q->http, 503, "collection %.100s is unavailable: all its volumes are offline", collection);
}

static void run_collection_info(struct master_req *q)
{
    struct bytes name = http_params_get(&q->params, "collection");
    char text[COLLECTION_NAME_MAX + 1];
    struct jsonw w;
    int rc;

    if (name.n == 0) {
        http_reply_error(q->http, 400, "collection is required");
        return;
    }
    rc = collection_find(q->api->lookups, name, text);
    if (rc == DFS_EAGAIN) {
        master_reply_rejected(q, 503, "starting", "collection %.100s: " LOOKUP_STARTING, text);
        return;
    }
    if (rc == DFS_EUNAVAILABLE) {
        refuse_as_offline(q, text);
        return;
    }
    if (rc != 0) {
        http_reply_error(q->http, 400, "collection %.*s does not exist", BYTES_SHOWN(name, 100));
        return;
    }
    jsonw_init(&w, master_req_pretty(q));
    status_collection(q->api->topology, text, http_params_bool(&q->params, "detail", false), &w);
    master_reply_json(q, 200, &w);
}

/* For supervisors.  A restart would bring no leader, so the lack of one does not count. */
static void run_healthz(struct master_req *q)
{
    struct bytes padding = http_header_get(&q->http->head, PORT_CHECK_HEADER);

    http_reply_begin(q->http, q->api->self->draining ? 503 : 200);
    if (padding.n == PORT_CHECK_BYTES)
        http_reply_header(q->http, PORT_CHECK_HEADER, padding);
    http_reply_bytes(q->http, BYTES_NONE);
}

static void run_cluster_healthz(struct master_req *q)
{
    char why[RELAY_WHY_MAX];

    if (raft_view(q->api->raft)->leader[0] == '\0')
        master_reply_rejected(q, 503, "leader", "%s", relay_why_not(q->api->relay, why));
    else
        run_healthz(q);
}

/* For load balancers and rolling restarts. */
static void run_readyz(struct master_req *q)
{
    const struct raft_view *v = raft_view(q->api->raft);
    char text[FINDINGS_BRIEF_MAX];

    if (v->role != MASTER_LEADER && v->role != MASTER_FOLLOWER)
        master_reply_rejected(q, 503, "member", "this master is not part of a Raft cluster: %s", v->trouble);
    else if (v->leader[0] == '\0' || q->api->self->draining)
        run_cluster_healthz(q);
    else
        http_reply_text(q->http, 200, "%s", findings_brief(health_findings(q->api->monitor), text));
}

static void run_cluster_health(struct master_req *q)
{
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    findings_json(health_findings(q->api->monitor), loop_wall_s(q->api->loop), &w);
    if (http_params_bool(&q->params, "traffic", false))
        master_page_put_traffic(q->api->monitor->page, &w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void run_vol_emptied(struct master_req *q)
{
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    emptied_volumes_json(q->api->emptied, &w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* Only the leader knows the buckets, the file systems and the volumes that are offline, so a follower shows the leader's page. */
static void run_page(struct master_req *q)
{
    if (!q->forwarded && !http_params_bool(&q->params, "local", false) && health_agrees_with_leader(q->api->monitor))
        master_req_forward(q, BY_LEADER_IF_ANY);
    else
        master_page_serve(q->api->monitor->page, q->http);
}

static void run_metrics(struct master_req *q)
{
    struct text_buffer t = {0};

    master_metrics(q->api->monitor, &t);
    if (q->api->self->options.more_metrics != NULL) /* -metricsPort has them from the volume server, but this page does not */
        process_metrics(&t);
    http_reply_begin(q->http, t.failed ? 500 : 200);
    http_reply_header(q->http, "Content-Type", BYTES_LIT("text/plain; version=0.0.4"));
    http_reply_bytes(q->http, bytes_of(t.data, t.failed ? 0 : t.len));
    text_release(&t);
}

static void run_stats_counter(struct master_req *q)
{
    const uint64_t *c = q->api->self->counts;
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    jsonw_put_object(&w, "Counters");
    jsonw_put_u64(&w, "Requests", c[COUNT_HTTP]);
    jsonw_put_u64(&w, "Connections", http_server_connections(q->api->http));
    jsonw_put_u64(&w, "AssignRequests", c[COUNT_ASSIGN]);
    jsonw_put_u64(&w, "LookupRequests", c[COUNT_LOOKUP]);
    jsonw_object_end(&w);
    jsonw_put_str(&w, "Version", DFS_NAME_AND_VERSION);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void run_stats_memory(struct master_req *q)
{
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    jsonw_put_object(&w, "Memory");
    jsonw_put_u64(&w, "Self", process_memory().resident_bytes);
    jsonw_object_end(&w);
    jsonw_put_str(&w, "Version", DFS_NAME_AND_VERSION);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* It says only that the master answers.  How the cluster is, /cluster/healthz tells. */
static void run_stats_health(struct master_req *q)
{
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    jsonw_put_str(&w, "Version", DFS_NAME_AND_VERSION);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* ---- changes ---- */

static void reply_grown(struct master_req *q)
{
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    jsonw_put_u64(&w, "count",
                  (uint64_t)volume_growth_made(q->grow_layout) * replica_placement_copies(q->grow_layout->placement));
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void on_grown(struct job_waiter *w, int rc, const char *why)
{
    struct master_req *q = CONTAINER_OF(w, struct master_req, job_wait);

    if (rc == 0)
        reply_grown(q);
    else if (rc == DFS_ESTALE)
        master_reply_rejected(q, 502, "leader", GROWTH_IN_DOUBT);
    else
        http_reply_error(q->http, 500, "%s", why);
    http_req_drop(q->http);
}

static void run_grow(struct master_req *q)
{
    struct growth_request r = {0};
    struct topology_sums sums;
    char reason[ASSIGN_REASON_MAX];
    uint64_t count;
    int rc;

    if (http_params_get(&q->params, "count").n == 0 || http_params_u64(&q->params, "count", 0, &count) != 0 || count == 0) {
        http_reply_error(q->http, 406, "parameter count is not found");
        return;
    }
    if (master_req_assign(q) != 0)
        return;
    q->assign.grows = true;
    if (assign_layout(&q->assign, &q->grow_layout) != 0) {
        http_reply_error(q->http, q->assign.http_status, "%s", q->assign.reason);
        return;
    }
    if (volume_growth_active(q->grow_layout)) {
        http_reply_error(q->http, 503, "these volumes are already being created: try again when that is done");
        return;
    }
    if (count > GROWTH_VOLUMES_MAX) {
        http_reply_error(q->http, 406, "at most %u volumes at a time", GROWTH_VOLUMES_MAX);
        return;
    }
    topology_sums_on(q->api->topology, q->grow_layout->disk_type, &sums);
    uint64_t wanted = count * replica_placement_copies(q->grow_layout->placement);
    if (wanted > sums.free_slots) {
        volume_growth_explain(q->api->grower, q->grow_layout->placement, q->grow_layout->disk_type, &q->assign.filter, reason,
                              sizeof reason);
        http_reply_error(q->http, 406, "only %llu volumes left, not enough for %llu: %s", (unsigned long long)sums.free_slots,
                         (unsigned long long)wanted, reason);
        return;
    }
    r.layout = q->grow_layout;
    r.filter = q->assign.filter;
    r.count = (uint32_t)count;
    r.preallocate_bytes = q->assign.preallocate_bytes;
    q->job_wait.fn = on_grown;
    rc = volume_growth_start(q->api->grower, &r, &q->job_wait, reason, sizeof reason);
    if (rc != 0) {
        http_reply_error(q->http, rc == DFS_ENOSPC ? 406 : rc == DFS_EBUSY ? 503 : 500, "%s", reason);
        return;
    }
    http_req_hold(q->http);
}

static void on_vacuumed(struct job_waiter *w, int rc, const char *why)
{
    struct master_req *q = CONTAINER_OF(w, struct master_req, job_wait);

    if (rc == 0)
        run_dir_status(q);
    else if (rc == DFS_ESTALE)
        master_req_forward(q, q->route->by);
    else
        http_reply_error(q->http, http_status_from_err(rc), "%s", why);
    http_req_drop(q->http);
}

static void run_vacuum(struct master_req *q)
{
    double threshold = q->api->self->options.garbage_threshold;
    uint64_t only = 0;
    int rc;

    if (!master_req_garbage_threshold(q, &threshold))
        return;
    if (http_params_u64(&q->params, "volumeId", 0, &only) != 0 || only > UINT32_MAX) {
        http_reply_error(q->http, 406, "volumeId must be a number");
        return;
    }
    q->job_wait.fn = on_vacuumed;
    rc = vacuum_start(q->api->vacuums, threshold, (uint32_t)only, NULL, master_req_is_keyless(q), &q->job_wait);
    if (rc != 0) {
        http_reply_error(q->http, http_status_from_err(rc), "%s", dfs_err_text(rc));
        return;
    }
    http_req_hold(q->http);
}

static void on_collection_deleted(struct job_waiter *w, int rc, const char *why)
{
    struct master_req *q = CONTAINER_OF(w, struct master_req, job_wait);

    if (rc == 0)
        http_reply_empty(q->http, 204);
    else
        http_reply_error(q->http, 500, "%s", why);
    http_req_drop(q->http);
}

static void run_collection_delete(struct master_req *q)
{
    struct bytes name = http_params_get(&q->params, "collection");
    int rc;

    if (name.n == 0) {
        http_reply_error(q->http, 400, "collection needs a name");
        return;
    }
    http_req_hold(q->http);
    q->job_wait.fn = on_collection_deleted;
    rc = collection_delete(q->api->deleter, name, &q->job_wait);
    if (rc == 0)
        return;
    if (rc == DFS_ENOTFOUND || rc == DFS_EINVAL)
        http_reply_error(q->http, 400, "collection %.100s does not exist", name.p);
    else if (rc == DFS_EAGAIN)
        master_reply_rejected(q, 503, "starting", "collection %.100s: " LOOKUP_STARTING, name.p);
    else if (rc == DFS_EUNAVAILABLE)
        refuse_as_offline(q, name.p);
    else if (rc == DFS_EDENIED && topology_collection_role(q->api->topology, name.p) != COLLECTION_USER)
        http_reply_error(q->http, 409, COLLECTION_NOT_DELETABLE, name.p);
    else
        http_reply_error(q->http, 500, "%s", dfs_err_text(rc));
    http_req_drop(q->http);
}

static void run_mirror_report(struct master_req *q)
{
    int rc = mirror_reports_take(health_mirrors(q->api->monitor), &q->params, loop_now_ms(q->api->loop));

    if (rc == 0)
        http_reply_empty(q->http, 204);
    else if (rc == DFS_ENOTFOUND)
        http_reply_error(q->http, 409, "no mirror with that id has reported");
    else
        http_reply_error(q->http, 400, "a report needs an id of 8 hexadecimal digits, and its times must be numbers");
}

static void run_gateway_report(struct master_req *q)
{
    int rc = health_take_gateway_report(q->api->monitor, &q->params);

    if (rc == 0)
        rc = master_page_take_traffic(q->api->monitor->page, &q->params);
    if (rc == 0)
        rc = verdict_take_gateway_report(q->api->controller, &q->params);
    if (rc == 0 && verdict_id_recall(q->api->controller) != 0)
        http_reply_text(q->http, 200, "%" PRIu64, verdict_id_recall(q->api->controller));
    else if (rc == 0)
        http_reply_empty(q->http, 204);
    else
        http_reply_error(q->http, 400, "a report needs a kind and an address, and its seconds and counts must be numbers");
}

static void run_key_report(struct master_req *q)
{
    char verdict[16];
    int rc = key_reports_take(q->api->monitor->key_reports, &q->params, loop_now_ms(q->api->loop), verdict);

    if (rc != 0)
        http_reply_error(q->http, http_status_from_err(rc), "a report needs a name, and ids in hexadecimal digits");
    else if (verdict[0] == '\0')
        http_reply_empty(q->http, 204);
    else
        http_reply_text(q->http, 200, "%s", verdict);
}

static void run_top(struct master_req *q)
{
    struct bytes by = http_params_get(&q->params, "by"), text;
    enum load_view view = LOAD_BY_TENANT;
    struct jsonw w;

    while (by.n != 0 && view < LOAD_VIEWS && !bytes_eq(by, bytes_str(load_view_name(view))))
        view++;
    if (view == LOAD_VIEWS) {
        http_reply_error(q->http, 400, "by must be tenant, key or client");
        return;
    }
    jsonw_init(&w, false);
    if (top_json(q->api->monitor, health_load(q->api->monitor), view, &w) == 0 && jsonw_done(&w, &text) == 0)
        http_reply_json_text(q->http, 200, text);
    else
        http_reply_error(q->http, 503, "out of memory");
    jsonw_release(&w);
}

/* ---- routes ---- */

static const struct master_route routes[] = {
    {"/dir/assign", PERM_UPLOAD, ROUTE_CORS, BY_LEADER, master_assign},
    {"/dir/lookup", PERM_CLIENT, ROUTE_CORS, BY_ANY, master_lookup},
    {"/vol/lookup", PERM_CLIENT, ROUTE_CORS, BY_ANY, master_batch_lookup},
    {"/dir/status", PERM_CLIENT, ROUTE_LOCAL, BY_LEADER, run_dir_status},
    {"/vol/status", PERM_CLIENT, ROUTE_LOCAL, BY_LEADER, run_vol_status},
    {"/vol/sets", PERM_CLIENT, ROUTE_LOCAL, BY_LEADER_IF_ANY, run_vol_sets},
    {"/vol/emptied", PERM_CLIENT, ROUTE_LOCAL, BY_LEADER, run_vol_emptied},
    {"/node/ls", PERM_CLIENT, ROUTE_LOCAL, BY_LEADER_FIRST, run_node_ls},
    {"/disk/ls", PERM_CLIENT, ROUTE_LOCAL, BY_LEADER_FIRST, run_disk_ls},
    {"/vol/ls", PERM_CLIENT, ROUTE_LOCAL, BY_LEADER_FIRST, run_volume_ls},
    {"/col/ls", PERM_CLIENT, ROUTE_LOCAL, BY_LEADER_FIRST, run_collection_ls},
    {"/vol/grow", PERM_LEGACY, 0, BY_LEADER_ONCE, run_grow},
    {"/vol/vacuum", PERM_LEGACY, 0, BY_LEADER_LONG, run_vacuum},
    {"/vol/vacuum/run", PERM_ADMIN, 0, BY_LEADER, master_vacuum_run},
    {"/vol/seal", PERM_ADMIN, 0, BY_LEADER_LONG, master_seal},
    {"/vol/repair", PERM_ADMIN, 0, BY_LEADER, master_repair},
    {"/vol/balance", PERM_ADMIN, 0, BY_LEADER, master_balance},
    {"/vol/drain", PERM_ADMIN, 0, BY_LEADER, master_drain},
    {"/node/ok-to-stop", PERM_ADMIN, 0, BY_LEADER, master_ok_to_stop},
    {"/node/reach", PERM_ADMIN, 0, BY_LEADER, master_node_reach},
    {"/vol/move", PERM_ADMIN, 0, BY_LEADER, master_move},
    {"/disk/drain", PERM_ADMIN, 0, BY_LEADER, master_disk_drain},
    {"/vol/accept", PERM_ADMIN, 0, BY_LEADER, master_accept},
    {"/vol/restore", PERM_ADMIN, 0, BY_LEADER, master_restore},
    {"/journal", PERM_ADMIN, 0, BY_LEADER, master_journal},
    {"/journal/flush", PERM_UPLOAD, 0, BY_LEADER, master_journal_flush},
    {"/backup/report", PERM_ADMIN, 0, BY_LEADER, run_mirror_report},
    {"/gateway/report", PERM_ADMIN, 0, BY_LEADER, run_gateway_report},
    {"/cluster/key/report", PERM_ADMIN, 0, BY_LEADER, run_key_report},
    {"/col/policy", PERM_ADMIN, 0, BY_LEADER, master_policy},
    {"/ec/status", PERM_STATUS, 0, BY_LEADER, master_coding_status},
    {"/ec/encode", PERM_ADMIN, 0, BY_LEADER, master_coding_encode},
    {"/ec/discard", PERM_ADMIN, 0, BY_LEADER, master_coding_discard},
    {"/ec/adopt", PERM_ADMIN, 0, BY_LEADER, master_adopt},
    {"/col/delete", PERM_LEGACY, 0, BY_LEADER_ONCE, run_collection_delete},
    {"/col/rm", PERM_ADMIN, 0, BY_LEADER_ONCE, master_collection_remove},
    {"/submit", PERM_UPLOAD, ROUTE_CORS | ROUTE_SUBMIT, BY_LEADER_LONG, submit_run},
    {"/delete", PERM_DELETE, 0, BY_LEADER_ONCE, batch_delete},
    {"/cluster/machine/join", PERM_PUBLIC, 0, BY_LEADER, master_machine_join},
    {"/cluster/machine/key", PERM_PUBLIC, 0, BY_ANY, master_machine_grant},
    {"/cluster/machine/report", PERM_CLIENT, 0, BY_LEADER, master_machine_report},
    {"/cluster/token", PERM_ADMIN, 0, BY_LEADER, master_token},
    {"/cluster/key", PERM_ADMIN, 0, BY_LEADER, master_key},
    {"/node/rm", PERM_ADMIN, 0, BY_LEADER, master_node_remove},
    {"/collection/info", PERM_CLIENT, 0, BY_LEADER, run_collection_info},
    {"/cluster/status", PERM_PROBE, 0, BY_ANY, run_cluster_status},
    {"/cluster/health", PERM_STATUS, ROUTE_HEALTH, BY_ANY, run_cluster_health},
    {"/cluster/top", PERM_CLIENT, 0, BY_LEADER, run_top},
    {"/cluster/healthz", PERM_PUBLIC, 0, BY_ANY, run_cluster_healthz},
    {"/healthz", PERM_PUBLIC, 0, BY_ANY, run_healthz},
    {"/readyz", PERM_PUBLIC, ROUTE_HEALTH, BY_ANY, run_readyz},
    {"/stats/counter", PERM_CLIENT, 0, BY_ANY, run_stats_counter},
    {"/stats/memory", PERM_CLIENT, 0, BY_ANY, run_stats_memory},
    {"/stats/health", PERM_CLIENT, 0, BY_ANY, run_stats_health},
    {"/metrics", PERM_STATUS, ROUTE_GET | ROUTE_HEALTH, BY_ANY, run_metrics},
    {"/", PERM_STATUS, ROUTE_HEALTH, BY_ANY, run_page},
    {"/ui/index.html", PERM_STATUS, ROUTE_HEALTH, BY_ANY, run_page},
};

static const struct master_route file_route = {NULL, PERM_PUBLIC, ROUTE_CORS, BY_ANY, master_redirect};

/* What SeaweedFS's master has and this one does not: these paths and all below them. */
static const struct {
    const char *path, *why;
} not_built[] = {
    {"/admin", "volumes are managed over gRPC, by the shell of SeaweedFS"},
    {"/cluster/join", "a master joins by itself when it is started with -peers"},
    {"/cluster/raft", "see /cluster/status and `dfs cluster`"},
    {"/raft", "see /cluster/status and `dfs cluster`"},
};

static void reply_unknown(struct http_req *r)
{
    struct bytes path = r->head.path;

    for (size_t i = 0; i < ARRAY_LEN(not_built); i++) {
        size_t n = strlen(not_built[i].path);

        if (path.n >= n && memcmp(path.p, not_built[i].path, n) == 0 && (path.n == n || path.p[n] == '/')) {
            http_reply_error(r, 501, "'%.*s' is not implemented: %s", BYTES_SHOWN(path, 100), not_built[i].why);
            return;
        }
    }
    http_reply_text(r, 404, "404 page not found\n");
}

static const struct master_route *find_route(struct bytes path)
{
    for (size_t i = 0; i < ARRAY_LEN(routes); i++)
        if (bytes_eq(bytes_str(routes[i].path), path))
            return &routes[i];
    return NULL;
}

/* The methods that the route takes; NULL when the request's is one of them. */
static const char *methods_instead(const struct master_route *route, enum http_method method)
{
    if ((route->flags & ROUTE_SUBMIT) != 0)
        return method == HTTP_POST || method == HTTP_PUT ? NULL : "POST, PUT, OPTIONS";
    if ((route->flags & ROUTE_GET) != 0)
        return method == HTTP_GET || method == HTTP_HEAD ? NULL : "GET, HEAD, OPTIONS";
    return NULL;
}

/* ---- steps of a request ---- */

static void reply_options(struct http_req *r)
{
    http_reply_begin(r, 200);
    if (r->cors) {
        http_reply_header(r, "Access-Control-Allow-Methods", BYTES_LIT("PUT, POST, GET, DELETE, OPTIONS"));
        http_reply_any_header(r);
    }
    http_reply_bytes(r, BYTES_NONE);
}

/* Whether the route needs an enforced key of either kind.  Those of the machines lead to the key, so no allowlist opens them. */
static bool needs_key(const struct master_route *route)
{
    bool manages_keys = route->run == master_token || route->run == master_key || route->run == master_node_remove;

    return route->run == master_journal || route->run == master_journal_flush || route->run == run_gateway_report ||
           route->run == master_machine_report || (manages_keys && !keyring_is_generated()) ||
           route->run == run_key_report;
}

static bool admitted(struct http_req *r, const struct master_route *route)
{
    struct master_api *api = r->server_arg;
    struct gate_request q = {
        .permission = route->permission,
        .port = r->server == api->http_admin ? PORT_ADMIN : PORT_MAIN,
        .is_for_gateway = needs_key(route),
        .client = http_header_get(&r->head, RELAY_CLIENT_HEADER),
    };

    q.has_issued_key = q.client.p != NULL && cluster_key_is_in(raft_cluster_fsm(api->raft)->ids.cluster_key, &r->head);
    if (gate_admits(api->gate, r, &q))
        return true;
    if (route->run == run_key_report)
        key_reports_note_rejection(api->monitor->key_reports, loop_now_ms(api->loop));
    return false;
}

static bool refused_at_once(struct http_req *r, const struct master_route *route)
{
    const char *allowed;

    if (r->head.method == HTTP_OPTIONS) {
        reply_options(r);
        return true;
    }
    if (!admitted(r, route))
        return true;
    allowed = methods_instead(route, r->head.method);
    if (allowed == NULL)
        return false;
    http_reply_not_allowed(
        r, allowed, (route->flags & ROUTE_SUBMIT) != 0 ? "Only submit via POST!" : "this method is not allowed for this path");
    return true;
}

/* -disableHttp leaves what SeaweedFS leaves, the web UI and the probes, and the status that the UI shows.  The admin port is
 * opened on purpose by an option of its own. */
static bool is_disabled(const struct http_req *r, const struct master_route *route)
{
    const struct master_api *api = r->server_arg;

    if (!api->self->options.disable_http || r->server == api->http_admin || (route != NULL && route->run == master_machine_report))
        return false;
    return route == NULL || route->run == run_metrics ||
           (route->permission != PERM_PUBLIC && route->permission != PERM_PROBE && route->permission != PERM_STATUS);
}

static void on_request(struct http_req *r)
{
    struct master_api *api = r->server_arg;
    const struct master_route *route = find_route(r->head.path);
    struct master_req *q;
    int rc;

    api->self->counts[COUNT_HTTP]++;
    if (is_disabled(r, route)) {
        http_reply_error(r, 404, "this master " WIRE_HTTP_DISABLED ": use gRPC");
        return;
    }
    /* All other paths are files.  A page of another origin follows a redirect to one only when the redirect allows it, too. */
    r->cors = route == NULL || (route->flags & ROUTE_CORS) != 0;
    if (refused_at_once(r, route != NULL ? route : &file_route))
        return;
    if (api->announcement->len != 0 && !gate_lacks_key(r))
        r->header_lines = api->announcement;
    q = http_req_alloc(r, sizeof *q);
    if (q == NULL) {
        http_reply_error(r, 503, "out of memory");
        return;
    }
    r->user = q;
    q->http = r;
    q->api = api;
    q->route = route;
    http_params_init(&q->params);
    rc = http_params_parse(&q->params, r->head.query);
    if (rc != 0) {
        http_reply_error(r, 400, "malformed query: %s", dfs_err_text(rc));
        return;
    }
    if (route == NULL && master_req_file(q).n != 0) {
        q->route = &file_route;
        master_redirect(q);
        if (!r->replied && (r->head.chunked || r->head.content_length != 0))
            http_req_pause(r); /* the body belongs to the server that the client is sent to */
        return;
    }
    if (route != NULL && (route->flags & ROUTE_SUBMIT) != 0)
        submit_request(q);
    else if (http_has_form(&r->head))
        q->form = http_req_alloc(r, HTTP_FORM_BYTES_MAX);
}

static int on_body(struct http_req *r, struct bytes in, size_t *taken)
{
    struct master_req *q = r->user;

    if (q == NULL || r->replied)
        return 0;
    if (q->submit != NULL)
        return submit_body(q, in, taken);
    if (q->form == NULL)
        return 0; /* a body that nobody asked for is read and dropped */
    if (q->form_read.n + in.n > HTTP_FORM_BYTES_MAX) {
        http_reply_error(r, 413, "the form is larger than %u bytes", HTTP_FORM_BYTES_MAX);
        return DFS_ETOOBIG;
    }
    memcpy(q->form + q->form_read.n, in.p, in.n);
    q->form_read = bytes_of(q->form, q->form_read.n + in.n);
    return 0;
}

static bool is_ours_to_answer(const struct master_req *q)
{
    return q->route->by == BY_ANY || master_leads(q->api->self) ||
           ((q->route->flags & ROUTE_LOCAL) != 0 && http_params_bool(&q->params, "local", false));
}

/* A client changes its master only after a failure.  On a link that flaps or loses packets, its requests would succeed each time,
 * but only after seconds.  So each connection from before the verdict gets one failure.  A client without another master connects
 * anew, and is served. */
static bool sends_client_elsewhere(struct master_req *q)
{
    if ((q->route->run != master_assign && q->route->run != master_lookup) ||
        http_req_connected_ms(q->http) >= q->api->self->unsteady_ms)
        return false;
    http_req_close_after(q->http);
    master_reply_rejected(q, 503, "unsteady",
                          "the link of this master is unreliable: it is " WIRE_UNAVAILABLE ", " WIRE_TRY_AGAIN
                          ", if possible at another master");
    return true;
}

static void run_route(struct http_req *r)
{
    struct master_req *q = r->user;

    q->route->run(q);
}

static void on_end(struct http_req *r)
{
    struct master_req *q = r->user;
    int rc;

    if (q == NULL || r->replied || q->forwarded)
        return;
    if (q->route != NULL && q->route->run == master_token && !admitted(r, q->route)) /* a slow body may outlast a rotation */
        return;
    if (q->submit == NULL && !gate_admits_form(q->api->gate, r, q->form_read))
        return;
    if (q->form_read.n != 0) {
        q->body = &q->form_read;
        q->body_count = 1;
        http_params_release(&q->params);
        rc = http_form_parse(&q->params, &r->head, q->form_read);
        if (rc != 0) {
            http_reply_error(r, 400, "malformed form: %s", dfs_err_text(rc));
            return;
        }
    }
    if (q->submit != NULL && !submit_whole(q))
        return;
    if (q->route != NULL && sends_client_elsewhere(q))
        return;
    if (q->route == NULL)
        reply_unknown(r);
    else if ((q->route->flags & ROUTE_HEALTH) != 0)
        health_serve(q->api->monitor, r, run_route);
    else if (is_ours_to_answer(q))
        q->route->run(q);
    else if (q->route->run == master_assign)
        master_assign_forward(q);
    else
        master_req_forward(q, q->route->by);
}

static void on_close(struct http_req *r)
{
    struct master_req *q = r->user;

    http_log_access(r, "master");
    if (q == NULL)
        return;
    if (q->route != NULL && (q->route->run == master_assign || q->route->run == master_lookup))
        master_page_time(q->api->monitor->page, r);
    if (q->submit != NULL)
        submit_close(q);
    http_params_release(&q->params);
}

const struct http_handler master_http_handler = {on_request, on_body, on_end, on_close};
