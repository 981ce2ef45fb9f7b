/* The routes /ec/status, /ec/encode and /ec/discard.  Each responds with {"Story": [sentences]} and more. */
#include "master/api/master_req.h"
#include "master/coding/coding.h"
#include "master/coding/volume_report.h"
#include "master/health/coding_health.h"
#include "master/health/health.h"
#include "needle/array.h"
#include "needle/erasure/manifest.h"
#include "needle/err.h"
#include "net/text/ascii.h"

/* The unknown shards that one response names. */
#define UNKNOWN_SHOWN_MAX 100u

/* Returns false after it has responded with an error. */
static bool is_ready(struct master_req *q)
{
    if (master_req_planner(q) == NULL)
        return false;
    if (coding_stats(q->api->coding) == NULL)
        master_reply_rejected(q, 503, "starting", "the leader is still counting the shards");
    return coding_stats(q->api->coding) != NULL;
}

/* Returns 0 after it has responded with an error. */
static uint32_t volume_of(struct master_req *q)
{
    struct bytes text = http_params_get(&q->params, "volume");
    uint64_t id = 0;

    if (bytes_u64(text, &id) && id > 0 && id <= UINT32_MAX)
        return (uint32_t)id;
    master_reply_rejected(q, 400, "parameter", "invalid volume id '%.*s'", BYTES_SHOWN(text, 40));
    return 0;
}

static void end_reply(struct master_req *q, struct jsonw *w)
{
    jsonw_object_end(w);
    master_reply_json(q, 200, w);
}

/* ---- /ec/status and /ec/encode ---- */

static void reply_volume(struct master_req *q, uint32_t volume_id)
{
    struct coding *c = q->api->coding;
    struct coded_volume v;
    struct jsonw w;

    if (!coded_volume_get(q->api->coding, volume_id, &v)) {
        http_reply_error(q->http, 404, "there is no volume %u", volume_id);
        return;
    }
    struct reporter reporter = master_req_begin_story(q, &w);
    struct coding_counts n = volume_report_describe(c, &v, &reporter);
    bool is_done = n.unsettled == 0 && !v.replicas.set_view.changing && coding_is_up_to_date(c);

    jsonw_array_end(&w);
    jsonw_put_bool(&w, "Done", is_done);
    coding_counts_json(&n, &w);
    volume_report_json(&v, is_done, &w);
    end_reply(q, &w);
}

static void describe_collection(const struct coding *c, const struct coding_counts *n, const struct reporter *reporter)
{
    const struct coding_stats *stats = coding_stats(c);

    coding_counts_say_progress(n, reporter);
    coding_counts_say_rebuilds(n, reporter);
    if (n->missing_shards > 0)
        reportf(reporter, "%s missing: see `dfs status`.", phrase_count(n->missing_shards, "shard is", "shards are").text);
    for (uint32_t i = 0; n->unsettled > 0 && i < stats->waits.count; i++)
        reporter->say(reporter->arg, stats->waits.first[i]);
    for (uint32_t i = 0; n->unsettled > 0 && i < stats->blocked.count; i++)
        reporter->say(reporter->arg, stats->blocked.first[i]);
}

/* `collection` is NULL for the whole cluster. */
static void reply_counts(struct master_req *q, const char *collection)
{
    struct coding *c = q->api->coding;
    struct coding_counts n = collection != NULL ? coding_counts_of(c, fsm_collection_hash(collection)) : coding_stats(c)->all;
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);

    if (n.volumes == 0 && collection != NULL)
        reportf(&reporter, "No volume of collection '%s' is coded.", collection);
    else if (n.volumes == 0)
        reportf(&reporter, "No volume is coded.");
    coding_counts_say_summary(&n, &reporter);
    coding_counts_say_not_quiet(&n, &reporter);
    if (collection != NULL)
        describe_collection(c, &n, &reporter);
    else
        health_report(q->api->monitor, check_coding, &reporter);
    jsonw_array_end(&w);
    jsonw_put_bool(&w, "Done", n.unsettled == 0 && coding_is_up_to_date(c));
    coding_counts_json(&n, &w);
    end_reply(q, &w);
}

void master_coding_status(struct master_req *q)
{
    struct bytes name = http_params_get(&q->params, "collection");
    char collection[COLLECTION_NAME_MAX + 1];
    uint32_t volume_id;

    if (!is_ready(q))
        return;
    if (http_params_get(&q->params, "volume").p != NULL) {
        if ((volume_id = volume_of(q)) != 0)
            reply_volume(q, volume_id);
    } else if (name.p == NULL) {
        reply_counts(q, NULL);
    } else if (collection_name_text(name, collection) == 0) {
        reply_counts(q, collection);
    } else {
        master_reply_rejected(q, 400, "parameter", "invalid collection name '%.*s'", BYTES_SHOWN(name, 100));
    }
}

void master_coding_encode(struct master_req *q)
{
    uint32_t volume_id = volume_of(q);
    char why[CODING_WHY_MAX];

    if (volume_id == 0 || !is_ready(q))
        return;
    int rc = coding_request_encode(q->api->coding, volume_id, why);

    if (rc == 0)
        reply_volume(q, volume_id);
    else if (rc == DFS_EUNAVAILABLE || rc == DFS_ENOMEM)
        master_reply_rejected(q, 503, "starting", "%s", why);
    else
        http_reply_error(q->http, rc == DFS_ENOTFOUND ? 404 : 409, "%s", why);
}

/* ---- /ec/discard ---- */

struct unknown_list {
    struct master_api *api;
    const struct data_node *server;
    struct unknown_shard *all;
    uint32_t count, cap;
};

/* What does not fit into memory is left for another request. */
static void collect_unknown(void *arg, const struct unknown_shard *u)
{
    struct unknown_list *list = arg;

    if (locations_server(list->api->locations, u->location) == list->server && ARRAY_RESERVE(list->all, list->cap, list->count + 1))
        list->all[list->count++] = *u;
}

/* Returns how many were kept. */
static uint32_t discard_unknown(const struct unknown_list *list, bool applies, const struct reporter *reporter)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < list->count; i++) {
        const struct unknown_shard *u = &list->all[i];
        int rc = applies ? shard_sets_discard(list->api->controller, u->id) : 0;
        char name[SHARD_NAME_MAX];

        kept += rc != 0;
        if (i < UNKNOWN_SHOWN_MAX)
            reportf(reporter, "%s of volume %u (%s)%s%s", shard_name_format(u->id, u->shard, name), u->volume_id,
                    phrase_bytes(u->bytes).text, rc == 0 ? "" : " is kept: ",
                    rc == 0             ? ""
                    : rc == DFS_EDENIED ? "a replica may still use it"
                                        : dfs_err_text(rc));
    }
    return kept;
}

void master_coding_discard(struct master_req *q)
{
    struct bytes server = http_params_get(&q->params, "server");
    char address[ADDR_TEXT_MAX];
    struct bytes name = topology_resolve_name(q->api->topology, server, address);
    struct unknown_list list = {.api = q->api, .server = topology_find_node(q->api->topology, name)};
    bool applies = http_params_bool(&q->params, "apply", false);
    struct jsonw w;

    if (!is_ready(q))
        return;
    if (list.server == NULL || !list.server->up) {
        http_reply_error(q->http, 404, "no volume server '%.*s' is up", BYTES_SHOWN(server, 100));
        return;
    }
    shard_sets_each_unknown(q->api->controller, collect_unknown, &list);

    struct reporter reporter = master_req_begin_story(q, &w);
    uint32_t kept = discard_unknown(&list, applies, &reporter);

    if (list.count == 0)
        reportf(&reporter, "%s has no unknown shards.", list.server->url);
    else if (applies)
        reportf(&reporter, "%s to the trash, with the other shards of their sets.",
                phrase_count(list.count - kept, "shard goes", "shards go").text);
    else
        reportf(&reporter, "This was a dry run: -apply moves %s to the trash, with the other shards of their sets.",
                phrase_count(list.count, "shard", "shards").text);
    jsonw_array_end(&w);
    jsonw_put_u64(&w, "Shards", list.count);
    jsonw_put_u64(&w, "Kept", kept);
    free(list.all);
    end_reply(q, &w);
}
