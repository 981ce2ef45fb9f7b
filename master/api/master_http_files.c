/* The part of the HTTP API that clients use all the time: ids for new files, and where files are. */
#include <stdlib.h>
#include <string.h>

#include "master/api/master_req.h"
#include "master/assign/assign_error.h"
#include "master/assign/spread.h"
#include "master/lookup/lookup.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/addr.h"
#include "net/auth/gate.h"
#include "net/auth/tokens.h"
#include "net/http/http_util.h"
#include "net/site.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"
#include "net/wire_phrases.h"

static void put_locations(struct jsonw *w, const struct lookup_servers *at)
{
    jsonw_put_array(w, "locations");
    for (uint32_t i = 0; i < at->count; i++) {
        const struct data_node *n = at->v[i];

        jsonw_object(w);
        jsonw_put_str(w, "url", n->url);
        jsonw_put_str(w, "publicUrl", n->public_url);
        jsonw_put_str(w, "dataCenter", n->data_center);
        jsonw_put_u64(w, "grpcPort", n->addr.grpc_port);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

/* With cm=false a client asks for a token that it can hand to a stranger.  A value that is unclear gets that one, too.
 * Such a token for reads still covers chunks, or a large file could not be shared. */
static size_t issue(const struct master_req *q, struct token_grant grant, char token[JWT_TEXT_MAX])
{
    if (!tokens_needed(grant.use) || !gate_gives_tokens(&q->http->head))
        grant.file = BYTES_NONE;
    grant.no_manifest = http_params_get(&q->params, "cm").p != NULL && !http_params_bool(&q->params, "cm", false);
    if (grant.no_manifest && grant.count == 0)
        grant.count = 1;
    grant.no_chunks |= grant.no_manifest && grant.use == TOKEN_WRITE;
    return lookup_issue_token(q->api->topology, &grant, token);
}

/* Clients of SeaweedFS look for the token in the header.  token: "" for none. */
static void reply_with_token(struct master_req *q, int status, struct jsonw *w, const char *token)
{
    struct bytes text;

    if (token[0] == '\0' || jsonw_done(w, &text) != 0) {
        master_reply_json(q, status, w);
        return;
    }
    http_reply_begin(q->http, status);
    http_reply_json_type(q->http);
    http_reply_header(q->http, "Cache-Control", BYTES_LIT("no-store"));
    http_reply_headerf(q->http, "Authorization", "Bearer %s", token);
    http_reply_bytes(q->http, text);
    jsonw_release(w);
}

/* ---- /dir/assign ---- */

static void put_primaries(struct jsonw *w, const struct assign *a)
{
    uint32_t targets[LAYOUT_TARGETS_MAX];
    uint32_t count = assign_primaries(a, targets);
    char list[PRIMARIES_TEXT_MAX] = "";
    char *end = list;

    for (uint32_t i = 0; i < count; i++) {
        const char *url = a->volume->replicas[targets[i]].node->url;

        if (strlen(url) + sizeof "," > (size_t)(list + sizeof list - end))
            break;
        if (i > 0)
            *end++ = ',';
        end = stpcpy(end, url);
    }
    jsonw_put_str(w, PRIMARIES_PARAMETER, list);
}

static void put_max_bytes(struct jsonw *w, const struct topo_volume *v)
{
    uint64_t bytes = spread_assign_max_bytes(v);

    if (bytes != UINT64_MAX)
        jsonw_put_u64(w, MAX_BYTES_MEMBER, bytes);
}

/* Followers forward such requests by HTTP, so q->assign has been served here. */
static void put_stripe_members(struct jsonw *w, const struct master_req *q)
{
    const struct assign *a = &q->assign;

    if (a->volume != NULL && http_params_bool(&q->params, PRIMARIES_PARAMETER, false)) {
        put_primaries(w, a);
        put_max_bytes(w, a->volume);
    }
    if (!a->wants_plan)
        return;
    jsonw_put_u64(w, STRIPE_WIDTH_MEMBER, a->plan.width);
    jsonw_put_u64(w, STRIPE_VERSION_MEMBER, a->plan.version);
    jsonw_put_u64(w, STRIPE_LOCAL_MEMBER, a->plan.is_local);
}

void master_reply_assigned(struct master_req *q, struct bytes fid, const char *url, const char *public_url, uint64_t count)
{
    char token[JWT_TEXT_MAX];
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    jsonw_put_string(&w, "fid", fid);
    jsonw_put_str(&w, "url", url);
    jsonw_put_str(&w, "publicUrl", public_url);
    jsonw_put_u64(&w, "count", count);
    put_stripe_members(&w, q);
    if (issue(q, (struct token_grant){.use = TOKEN_WRITE, .file = fid, .count = count, .no_chunks = true}, token) != 0)
        jsonw_put_str(&w, "auth", token);
    jsonw_object_end(&w);
    reply_with_token(q, 200, &w, token);
}

void master_reply_assign(struct master_req *q)
{
    const struct assign *a = &q->assign;
    const struct data_node *n = a->volume->replicas[a->at].node;
    char fid[FID_TEXT_MAX];

    master_reply_assigned(q, bytes_of(fid, fid_format(&a->fid, fid)), n->url, n->public_url, a->count);
}

void master_reply_unassigned(struct master_req *q, int rc)
{
    struct assign_error r = assign_error_of(&q->assign, rc);

    if (rc == DFS_ESTALE)
        master_req_forward(q, q->route->by);
    else
        master_reply_rejected(q, q->assign.http_status, r.word, "%s", q->assign.reason);
}

static void finish_assign(struct master_req *q, int rc)
{
    if (rc == 0)
        master_reply_assign(q);
    else
        master_reply_unassigned(q, rc);
}

static void on_assigned(struct assign *a, int rc)
{
    struct master_req *q = CONTAINER_OF(a, struct master_req, assign);

    finish_assign(q, rc);
    http_req_drop(q->http);
}

/* These are only hints, so anything that is not a volume id is skipped. */
static void take_stripe_parameters(struct assign *a, const struct http_params *p)
{
    struct bytes rest = http_params_get(p, STRIPE_PARAMETER);
    struct bytes text;
    uint64_t id;

    a->stripe.count = 0;
    while (bytes_split(&rest, ',', &text))
        if (bytes_u64(text, &id) && id <= UINT32_MAX)
            stripe_volumes_add(&a->stripe, (uint32_t)id);
    a->wants_plan = http_params_bool(p, STRIPE_PLAN_PARAMETER, false);
    a->stream_node = http_params_get(p, STREAM_NODE_PARAMETER);
    a->preferred_node = http_params_get(p, PREFERRED_NODE_PARAMETER);
}

int master_req_assign(struct master_req *q)
{
    const struct http_params *p = &q->params;
    struct assign *a = &q->assign;
    uint64_t growth = 0;

    a->assigner = q->api->assigner;
    /* SeaweedFS takes any count: what is no number counts as one. */
    if (http_params_u64(p, "count", 1, &a->count) != 0 || a->count == 0)
        a->count = 1;
    a->collection = http_params_get(p, "collection");
    a->replication = http_params_get(p, "replication");
    a->ttl = http_params_get(p, "ttl");
    a->disk = http_params_get(p, "disk");
    a->filter.data_center = http_params_get(p, "dataCenter");
    a->filter.rack = http_params_get(p, "rack");
    a->filter.data_node = http_params_get(p, "dataNode");
    a->near_data_center = http_params_get(p, SITE_PARAMETER);
    a->is_keyless = master_req_is_keyless(q);
    a->uses_reserve = http_params_bool(p, "reserve", false);
    a->is_for_tables = http_params_bool(p, "tables", false);
    if (http_params_u64(p, "preallocate", 0, &a->preallocate_bytes) != 0 || a->preallocate_bytes > INT64_MAX) {
        http_reply_error(q->http, 406, "preallocate must be a number of bytes");
        return DFS_EINVAL;
    }
    if (http_params_u64(p, "writableVolumeCount", 0, &growth) != 0 || growth > 10000)
        growth = 0;
    a->growth_count = (uint32_t)growth;
    if (http_params_u64(p, "dataSize", 0, &a->expected_bytes) != 0)
        a->expected_bytes = 0;
    if (a->expected_bytes != 0)
        a->expected_bytes = (a->expected_bytes + a->count - 1) / a->count;
    return 0;
}

void master_assign(struct master_req *q)
{
    int rc = master_req_assign(q);

    if (rc != 0)
        return;
    take_stripe_parameters(&q->assign, &q->params);
    q->assign.done = on_assigned;
    rc = assign_start(&q->assign);
    if (rc == DFS_EAGAIN) {
        http_req_hold(q->http);
        return;
    }
    finish_assign(q, rc);
}

/* ---- lookups ---- */

/* Forwards only once: a lookup that comes back is served from what this master knows. */
static bool forwards(struct master_req *q, enum handled_by by)
{
    if (by == BY_ANY || q->forwarded)
        return false;
    master_req_forward(q, by);
    return true;
}

/* Lists the data centers if the client names one that has no server, so that it can warn. */
static void put_known_sites(const struct master_req *q, struct jsonw *w)
{
    struct bytes site = http_params_get(&q->params, SITE_PARAMETER);
    char known[SITE_LIST_MAX] = "";

    if (site.n == 0 || lookup_starting(q->api->lookups))
        return;
    TOPOLOGY_FOREACH_NODE(n, q->api->topology)
        if (bytes_eq(site, bytes_str(n->data_center)))
            return;
    TOPOLOGY_FOREACH_NODE(n, q->api->topology)
        site_list_add(known, n->data_center);
    if (known[0] != '\0')
        jsonw_put_str(w, SITES_MEMBER, known);
}

/* Writes one result; returns its status. */
static int lookup_one(struct master_req *q, struct bytes text, struct jsonw *w)
{
    struct lookup_servers at;
    uint32_t id = 0;
    int rc = lookup_volume(q->api->lookups, text, http_params_get(&q->params, "collection"), &id, &at);
    struct bytes shown = lookup_volume_part(text);
    char why[RELAY_WHY_MAX];

    jsonw_object(w);
    jsonw_put_string(w, "volumeId", shown);
    jsonw_put_string(w, "volumeOrFileId", shown);
    put_known_sites(q, w);
    if (rc == 0)
        put_locations(w, &at);
    else if (rc == DFS_EINVAL)
        jsonw_put_printf(w, "error", "unknown volume id %.*s", BYTES_SHOWN(text, 100));
    else if (rc == DFS_EAGAIN)
        jsonw_put_printf(w, "error", "volume id %u: %s", id, lookup_why_unsure(q->api->lookups, why));
    else if (rc == DFS_EUNAVAILABLE)
        jsonw_put_printf(w, "error", "volume id %u: " LOOKUP_AWAY, id);
    else
        jsonw_put_printf(w, "error", "volume id %u " WIRE_NOT_FOUND, id);
    jsonw_object_end(w);
    return rc == 0 ? 200 : rc == DFS_EAGAIN || rc == DFS_EUNAVAILABLE ? 503 : 404;
}

void master_lookup(struct master_req *q)
{
    struct bytes text = http_params_get(&q->params, "volumeId"), file = http_params_get(&q->params, "fileId");
    bool to_read = bytes_eq(http_params_get(&q->params, "read"), BYTES_LIT("yes"));
    char token[JWT_TEXT_MAX];
    struct jsonw w;
    int status;

    if (text.n == 0)
        text = file;
    if (forwards(q, lookup_handled_by(q->api->lookups, text)))
        return;
    jsonw_init(&w, master_req_pretty(q));
    status = lookup_one(q, text, &w);
    issue(q, (struct token_grant){.use = to_read ? TOKEN_READ : TOKEN_WRITE, .file = status == 200 ? file : BYTES_NONE}, token);
    reply_with_token(q, status, &w, token);
}

static void each_volume_id(struct master_req *q, void (*fn)(struct master_req *q, struct bytes text, void *arg), void *arg)
{
    for (uint32_t i = 0; i < q->params.count; i++) {
        const struct http_param *p = &q->params.v[i];
        struct bytes rest = p->value;

        if (!bytes_eq(p->name, BYTES_LIT("volumeId")))
            continue;
        while (rest.n != 0) {
            const char *comma = memchr(rest.p, ',', rest.n);
            struct bytes one = {rest.p, comma != NULL ? (size_t)(comma - rest.p) : rest.n};

            rest.p += one.n + (comma != NULL);
            rest.n -= one.n + (comma != NULL);
            if (one.n != 0)
                fn(q, one, arg);
        }
    }
}

static void note_responder(struct master_req *q, struct bytes text, void *arg)
{
    enum handled_by *all = arg, by = lookup_handled_by(q->api->lookups, text);

    if (by > *all)
        *all = by;
}

static void put_lookup(struct master_req *q, struct bytes text, void *arg)
{
    jsonw_key_bytes(arg, text);
    lookup_one(q, text, arg);
}

void master_batch_lookup(struct master_req *q)
{
    enum handled_by by = BY_ANY;
    struct jsonw w;

    each_volume_id(q, note_responder, &by);
    if (forwards(q, by))
        return;
    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    each_volume_id(q, put_lookup, &w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* A random server, if possible in the client's data center.  A client that names none is taken to be in that of this master. */
static const struct data_node *choose_near(const struct master_req *q, const struct lookup_servers *at)
{
    struct bytes site = http_params_get(&q->params, SITE_PARAMETER);
    const struct data_node *chosen = at->v[rand_below(at->count)];
    uint32_t near = 0;

    if (site.n == 0)
        site = bytes_str(site_name());
    for (uint32_t i = 0; i < at->count; i++)
        if (bytes_eq(site, bytes_str(at->v[i]->data_center)) && rand_below(++near) == 0)
            chosen = at->v[i];
    return chosen;
}

/* /3,01637037d6 and its other forms: to a server that has the volume, with path and query as they came. */
static void redirect(struct master_req *q, struct bytes path)
{
    const struct http_head *h = &q->http->head;
    struct lookup_servers at;
    char why[RELAY_WHY_MAX];
    const char *to;
    uint32_t id = 0;
    int rc = lookup_volume(q->api->lookups, path, http_params_get(&q->params, "collection"), &id, &at);

    if (rc == DFS_EINVAL) {
        http_reply_text(q->http, 404, "404 page not found\n");
    } else if (rc == DFS_EAGAIN) {
        master_reply_rejected(q, 503, master_leads(q->api->self) ? "starting" : "leader", "volume id %u: %s", id,
                              lookup_why_unsure(q->api->lookups, why));
    } else if (rc == DFS_EUNAVAILABLE) {
        master_reply_rejected(q, 503, "away", "volume id %u: " LOOKUP_AWAY, id);
    } else if (rc != 0) {
        master_reply_rejected(q, 404, "volume", "volume id %u not found", id);
    } else {
        const struct data_node *n = choose_near(q, &at);

        to = addr_for_redirect(n->public_url, n->url);
        http_reply_begin(q->http, 308);
        http_reply_header(q->http, "Cache-Control", BYTES_LIT("no-cache")); /* 308 says for ever, but volumes move */
        http_reply_headerf(q->http, "Location", "%s%s%.*s%s%.*s", addr_scheme(to), to, (int)h->path.n, h->path.p,
                           h->query.n != 0 ? "?" : "", (int)h->query.n, h->query.n != 0 ? h->query.p : "");
        http_reply_bytes(q->http, BYTES_NONE);
    }
}

struct bytes master_req_file(struct master_req *q)
{
    struct bytes raw = q->http->head.path;
    char *path = http_req_alloc(q->http, raw.n);
    size_t n = 0, i = 0;

    if (path == NULL || http_percent_decode(raw, false, path, &n) != 0)
        return BYTES_NONE;
    while (i < n && path[i] == '/')
        i++;
    return i == n || path[i] < '0' || path[i] > '9' ? BYTES_NONE : bytes_of(path + i, n - i);
}

void master_redirect(struct master_req *q)
{
    struct bytes path = master_req_file(q);

    if (!forwards(q, lookup_handled_by(q->api->lookups, path)))
        redirect(q, path);
}
