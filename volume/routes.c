/* Routes the volume server's HTTP requests: on_request() finds the route in a table, checks its permission, and calls its handler.
 *
 * A *needle* is a stored file, and a *token* is a JWT that permits access to one needle. The *cluster key* is the secret by which
 * the servers know each other. A *gateway* is a daemon that keeps S3 objects, file systems or virtual disks, and its *journals*, in
 * volumes of its own. A *tenant* is the party that is charged for a request's load on the disks. */
#include "volume/routes.h"

#include "needle/check.h"
#include "net/auth/tokens.h"
#include "net/delete_run.h"
#include "net/health/peer_probe.h"
#include "net/http/access_log.h"
#include "net/keyring.h"
#include "net/load/tenant.h"
#include "net/range_list.h"
#include "net/submit.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"
#include "volume/health/admin_requests.h"
#include "volume/health/scrub_run.h"
#include "volume/health/volume_status.h"
#include "volume/holder/holder.h"
#include "volume/http/client_results.h"
#include "volume/http/phases.h"
#include "volume/http/request_tenant.h"
#include "volume/read/handlers_read.h"
#include "volume/read/range_list_read.h"
#include "volume/replica/replica_params.h"
#include "volume/write/group_write.h"
#include "volume/write/handlers_write.h"

static const struct routed_port *routed_port_of(const struct http_req *r)
{
    return CONTAINER_OF(vs_port_of(r), struct routed_port, listener);
}

static void reply_options(struct http_req *r)
{
    vs_reply_begin(r, 200);
    bool read_only = vs_port_of(r)->kind != PORT_MAIN;
    http_reply_header(r, "Allow", read_only ? BYTES_LIT("GET, HEAD, OPTIONS") : BYTES_LIT("PUT, POST, GET, HEAD, DELETE, OPTIONS"));
    http_reply_header(r, "Access-Control-Allow-Methods",
                      read_only ? BYTES_LIT("GET, OPTIONS") : BYTES_LIT("PUT, POST, GET, DELETE, OPTIONS"));
    http_reply_any_header(r);
    http_reply_bytes(r, BYTES_NONE);
}

static bool rejected_as_write(struct http_req *r)
{
    const char *why;
    int status = http_write_refusal(&r->head, &why);
    if (status == 0)
        return false;
    if (status == 411)
        http_req_close_after(r);
    vs_reply_error(r, status, "%s", why);
    return true;
}

static void write_file(struct http_req *r, struct bytes path)
{
    if (!rejected_as_write(r))
        vs_write_request(r, path);
}

static void write_group(struct http_req *r, struct bytes path)
{
    if (!rejected_as_write(r))
        vs_group_request(r, path);
}

static void read_ranges(struct http_req *r, struct bytes)
{
    range_list_request(r);
}

static void submit_file(struct http_req *r, const struct health_sources *)
{
    if (!rejected_as_write(r))
        vs_submit_request(r);
}

static void delete_file(struct http_req *r, struct bytes path)
{
    if (!rejected_as_write(r))
        vs_delete_request(r, path);
}

static void delete_batch(struct http_req *r, const struct health_sources *)
{
    vs_batch_delete_request(r);
}

static void serve_shard(struct http_req *r, struct bytes path)
{
    holder_request(routed_port_of(r)->health->holder, r, path);
}

/* These two reject the routes that other implementations of SeaweedFS's API have, and this server does not. */
static void reply_no_admin(struct http_req *r, struct bytes path)
{
    vs_reply_error(r, 501, "'%.*s' is not implemented: volumes are managed over gRPC", BYTES_SHOWN(path, 100));
}

static void reply_no_query(struct http_req *r, const struct health_sources *)
{
    vs_reply_error(r, 501, "'/query' is not implemented: files can only be read whole or in ranges");
}

/* ---- routes ---- */

enum { MAIN = 1 << PORT_MAIN, PUBLIC = 1 << PORT_PUBLIC, METRICS = 1 << PORT_METRICS };
enum {
    READS = 1 << HTTP_GET | 1 << HTTP_HEAD,
    WRITES = 1 << HTTP_POST | 1 << HTTP_PUT,
    DELETES = 1 << HTTP_DELETE,
    ANY = READS | WRITES | DELETES | 1 << HTTP_OTHER, /* SeaweedFS ignores the method of status pages, and some probes use POST */
};

struct route {
    const char *path;
    enum permission permission;
    unsigned ports, methods;
    void (*run)(struct http_req *r, const struct health_sources *s); /* the handler of exactly `path`, or NULL */
    void (*run_below)(struct http_req *r, struct bytes path);        /* the handler of all paths that begin with `path`, or NULL */
};

/* The first matching route is used. The routes for files come last. */
static const struct route routes[] = {
    {"/healthz", PERM_PUBLIC, MAIN | PUBLIC, ANY, vs_page_health, NULL},
    {"/readyz", PERM_PUBLIC, MAIN | PUBLIC, ANY, vs_page_ready, NULL},
    {"/servingz", PERM_PUBLIC, MAIN | PUBLIC, ANY, vs_page_serving, NULL},
    {"/favicon.ico", PERM_PUBLIC, MAIN | PUBLIC, ANY, vs_page_favicon, NULL},
    {"/metrics", PERM_STATUS, MAIN, ANY, vs_page_metrics, NULL},
    {"/metrics", PERM_STATUS, METRICS, ANY, vs_page_all_metrics, NULL},
    {"/status", PERM_PROBE, MAIN | PUBLIC, ANY, vs_page_status, NULL},
    {"/health", PERM_STATUS, MAIN, ANY, vs_page_findings, NULL},
    {"/stats/disk", PERM_STATUS, MAIN | PUBLIC, ANY, vs_page_disk_stats, NULL},
    {"/stats/counter", PERM_STATUS, MAIN | PUBLIC, ANY, vs_page_counter_stats, NULL},
    {"/stats/memory", PERM_STATUS, MAIN | PUBLIC, ANY, vs_page_memory_stats, NULL},
    {"/stats/health", PERM_STATUS, MAIN | PUBLIC, ANY, vs_page_health_stats, NULL},
    {"/ui/index.html", PERM_UI, MAIN | PUBLIC, ANY, vs_page_ui, NULL},
    {"/delete", PERM_BATCH, MAIN, ANY & ~(1 << HTTP_HEAD), delete_batch, NULL},
    {"/submit", PERM_WRITE, MAIN, WRITES, submit_file, NULL},
    {"/scrub", PERM_ADMIN, MAIN, WRITES, scrub_request, NULL},
    {"/scrub/run", PERM_ADMIN, MAIN, WRITES, scrub_run_request, NULL},
    {"/disk/clear", PERM_ADMIN, MAIN, WRITES, disk_clear_request, NULL},
    {"/disk/replace", PERM_ADMIN, MAIN, WRITES, disk_replace_request, NULL},
    {"/shards/", PERM_SERVER, MAIN, WRITES | 1 << HTTP_GET, NULL, serve_shard},
    {"/query", PERM_PUBLIC, MAIN, ANY, reply_no_query, NULL},
    {"/admin/", PERM_PUBLIC, MAIN, ANY, NULL, reply_no_admin},
    {"", PERM_READ, MAIN | PUBLIC, READS, NULL, vs_read_request},
    {"", PERM_WRITE, MAIN, WRITES, NULL, write_file},
    {"", PERM_WRITE, MAIN, DELETES, NULL, delete_file},
};
#define FILE_ROUTES 3u
/* Two routes that the query selects, not the path: a *group*, which is several replicated writes in one request, and a read of
 * several ranges. Only a server may send a group, because no token covers all its ids. */
static const struct route group_route = {"", PERM_SERVER, MAIN, 1 << HTTP_POST, NULL, write_group};
static const struct route range_list_route = {"", PERM_READ, MAIN, 1 << HTTP_GET, NULL, read_ranges};

static bool has_path(const struct route *route, struct bytes path)
{
    struct bytes own = bytes_str(route->path);
    return bytes_eq(own, route->run != NULL ? path : bytes_of(path.p, min_u64(path.n, own.n)));
}

static const struct route *find_route(const struct http_req *r, struct bytes path)
{
    /* "/3..." can only be a file id: the common case is decided by one byte. */
    bool is_file = path.n > 1 && ascii_is_digit(path.p[1]);
    unsigned port = 1u << vs_port_of(r)->kind, method = 1u << r->head.method;
    if (is_file && port == group_route.ports && method == group_route.methods && request_group_digest(r).n > 0)
        return &group_route;
    for (size_t i = is_file ? ARRAY_LEN(routes) - FILE_ROUTES : 0; i < ARRAY_LEN(routes); i++)
        if ((routes[i].ports & port) != 0 && (routes[i].methods & method) != 0 && (is_file || has_path(&routes[i], path)))
            return &routes[i];
    return NULL;
}

static void reply_no_route(struct http_req *r)
{
    if (r->head.method == HTTP_OPTIONS)
        reply_options(r);
    else if (vs_port_of(r)->kind == PORT_METRICS)
        vs_reply_error(r, 404, "this port serves only /metrics");
    else if (vs_port_of(r)->kind == PORT_PUBLIC)
        http_reply_not_allowed(r, "GET, HEAD, OPTIONS", "this port is read-only");
    else
        vs_reply_error(r, 400, "unsupported method %.*s", BYTES_SHOWN(r->head.method_text, 64));
}

/* ---- steps of a request ---- */

/* Sets the permission that a write with type=replicate needs. A token may be enough for SeaweedFS's replicated writes, but a write
 * with the parameters that only dfs servers send needs the cluster key. A delete that ignores the file id's cookie always needs the
 * permission of a server. If the cluster has generated its key, a timestamp alone is not such a parameter, because a dfs server
 * that lacks that key still sends timestamps, which are ignored. */
static void ask_as_replica(const struct http_params *params, struct gate_request *q)
{
    struct replica_params t;

    (void)replica_params_parse(params, true, &t); /* the handler rejects invalid parameters */
    q->has_dfs_terms = (t.stamp_ns != 0 && !keyring_is_generated()) || t.generation != 0 || t.relayed || t.undo.count > 0;
    q->permission = t.any_cookie ? PERM_SERVER : PERM_REPLICA;
}

static bool names_journal_needle(struct data_path *s, struct bytes path)
{
    struct fid_path file;

    return fid_parse_path(path, &file) == 0 && store_volume_holds_journals(s->store, file.fid.volume_id);
}

/* Whether the request reads several ranges of journals. For a file that is not in a journal, the list in the query is ignored. */
static bool is_range_list(struct http_req *r, struct bytes path)
{
    return range_list_is_query(r->head.query) && r->head.method == HTTP_GET && vs_port_of(r)->kind == PORT_MAIN &&
           names_journal_needle(vs_of(r), path);
}

static bool names_gateway_needle(struct data_path *s, struct bytes path)
{
    struct fid_path file;
    struct volume_facts v;

    return fid_parse_path(path, &file) == 0 && store_volume_facts(s->store, file.fid.volume_id, &v) && v.role != COLLECTION_USER;
}

/* Returns the last file id of a delete that removes several keys, or none for a plain delete. The handler rejects invalid
 * queries. */
static struct bytes last_of_run(const struct http_params *params, struct bytes path, char text[FID_TEXT_MAX])
{
    struct fid_path file;
    uint64_t further_keys;

    if (http_params_u64(params, FURTHER_KEYS_PARAMETER, 0, &further_keys) != 0 || further_keys == 0 ||
        fid_parse_path(path, &file) != 0)
        return BYTES_NONE;
    file.fid.key += further_keys_reach(further_keys);
    return bytes_of(text, fid_format(&file.fid, text));
}

/* Checks that the request has the permission that its route needs. Returns false after responding with an error. */
static bool admitted(struct http_req *r, const struct route *route, struct bytes path)
{
    struct data_path *s = vs_of(r);
    struct gate_request q = {.permission = route->permission, .port = vs_port_of(r)->kind, .file = path};
    struct http_params *params = NULL;
    char last_file[FID_TEXT_MAX];
    bool query_counts = route->methods == DELETES || keyring_count() != 0 || tokens_needed(TOKEN_WRITE);
    /* The query is parsed as in the handlers, so that no other spelling bypasses the check. */
    if (q.permission == PERM_WRITE && query_counts && vs_params(r, &params) != 0)
        return false;
    if (params != NULL) {
        if (bytes_eq(http_params_get(params, "type"), BYTES_LIT("replicate")))
            ask_as_replica(params, &q);
        q.as_manifest = route->methods == WRITES && http_params_bool(params, "cm", false);
        if (route->methods == DELETES)
            q.last_file = last_of_run(params, path, last_file);
        http_params_release(params);
    }
    q.is_for_gateway = route->path[0] == '\0' && keyring_count() != 0 && names_gateway_needle(s, path);
    if (route == &range_list_route) { /* a token for the path does not cover the other needles in the list */
        q.file = BYTES_NONE;
        q.is_for_gateway = keyring_count() != 0;
    }
    if (q.permission == PERM_SERVER || (route->permission == PERM_WRITE && !keyring_enforced()))
        q.has_issued_key = cluster_key_allows(s->cluster_key, &r->head);
    if (gate_admits(vs_port_of(r)->gate, r, &q))
        return true;
    server_metrics_event(&s->metrics, EVENT_DENIED);
    return false;
}

/* Whether the sender may be a gateway, and so may name a tenant. Without a cluster key, only the allowlist of addresses tells a
 * gateway from a client. */
static bool may_be_gateway(struct http_req *r)
{
    return vs_port_of(r)->kind == PORT_MAIN && (keyring_count() != 0 || gate_lists_sender(vs_port_of(r)->gate, r));
}

static void take_tenant(struct http_req *r, const struct route *route, struct bytes path)
{
    struct bytes name = http_header_get(&r->head, TENANT_HEADER);

    if (name.n == 0 || !may_be_gateway(r))
        return;
    if (route->run_below == serve_shard || names_gateway_needle(vs_of(r), path))
        request_tenant_accept(r, name);
}

/* Charges a finished request for a file to its tenant. An upload whose path has no file id is charged by its handler instead. */
static void count_load(const struct http_req *r)
{
    struct fid_path file;

    if (r->status != 401 && fid_parse_path(r->head.path, &file) == 0)
        request_tenant_count(r, file.fid.volume_id);
}

static void on_request(struct http_req *r)
{
    struct bytes path;
    r->user = r->notes = NULL;
    client_results_begin(r);
    if (request_is_for_file(r))
        server_metrics_file_begun(&vs_of(r)->metrics, r->head.method);
    if (r->head.expect_other) {
        vs_reply_error(r, 417, "the only supported Expect header is 100-continue");
        return;
    }
    if (vs_path(r, &path) != 0)
        return;
    const struct route *route = is_range_list(r, path) ? &range_list_route : find_route(r, path);
    if (route == NULL) {
        reply_no_route(r);
        return;
    }
    if (!admitted(r, route, path))
        return;
    take_tenant(r, route, path);
    if (r->head.multiplex && vs_port_of(r)->kind == PORT_MAIN && names_gateway_needle(vs_of(r), path))
        http_req_allow_mux(r);
    if (route->run != NULL)
        route->run(r, routed_port_of(r)->health);
    else
        route->run_below(r, path);
}

static int on_body(struct http_req *r, struct bytes in, size_t *taken)
{
    struct vs_request *q = r->user;
    if (q == NULL || q->on_body == NULL) {
        *taken = in.n; /* discard a body that the handler does not want, such as that of a GET */
        return 0;
    }
    return q->on_body(r, in, taken);
}

static void on_end(struct http_req *r)
{
    struct vs_request *q = r->user;
    if (q != NULL && q->on_end != NULL)
        q->on_end(r);
}

static void on_close(struct http_req *r)
{
    struct data_path *s = vs_of(r);
    struct vs_request *q = r->user;
    if (q != NULL && q->on_close != NULL)
        q->on_close(r);
    if (bytes_eq(r->head.query, BYTES_LIT(PEER_PROBE_QUERY)) && bytes_eq(r->head.path, BYTES_LIT("/healthz")))
        return;
    uint64_t took_ns = clock_mono_ns() - r->start_ns;
    server_metrics_request(&s->metrics, r->head.method, http_logged_status(r), took_ns);
    client_results_end(r);
    count_load(r);
    if (request_is_for_file(r))
        server_metrics_file_ended(&s->metrics, r->head.method, http_logged_status(r));
    uint32_t slow_ms = __atomic_load_n(&s->node->o.slow_ms, __ATOMIC_RELAXED);
    if (slow_ms != 0 && took_ns / 1000000 >= slow_ms)
        phases_report_slow(r, took_ns);
    http_log_access(r, "volume");
    metric_add(&s->metrics.bytes_in, r->body_bytes);
    metric_add(&s->metrics.bytes_out, r->sent_bytes);
}

const struct http_handler vs_http_handler = {
    .on_request = on_request,
    .on_body = on_body,
    .on_end = on_end,
    .on_close = on_close,
};
