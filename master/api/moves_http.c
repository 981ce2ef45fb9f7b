/* Admin requests that name a data directory or a single replica.  Each responds with {"Story": [sentences]}, changes nothing
 * without `apply`, and may be repeated. */
#include "master/admin/stop_check.h"
#include "master/api/master_req.h"
#include "master/coding/shard_drain.h"
#include "master/repair/disk_drain.h"
#include "master/repair/move.h"
#include "master/topology/disk_name.h"
#include "needle/err.h"

static bool asks(const struct master_req *q, const char *what)
{
    return http_params_bool(&q->params, what, false);
}

static const char *text_of(const struct master_req *q, const char *key)
{
    struct bytes value = http_params_get(&q->params, key);

    return value.n > 0 ? value.p : "";
}

/* Finds the server and, if `needs_dir` or one is given, the directory.  Returns false after responding with an error.  A request
 * that follows running work is repeated, because the server may only be reconnecting. */
static bool find_end(struct master_req *q, const char *server_key, const char *dir_key, bool needs_dir, struct move_end *out)
{
    struct stats_examples said = {0};
    struct reporter reporter = planner_speaker(q->api->repair, &said);
    struct data_node *n = disk_name_server(q->api->topology, text_of(q, server_key), &reporter);
    bool has_dir = n != NULL && (needs_dir || text_of(q, dir_key)[0] != '\0');
    const struct disk_report *disk = has_dir && n->up ? disk_name_dir(n, text_of(q, dir_key), &reporter) : NULL;

    if (n != NULL && !n->up)
        reportf(&reporter, "%s is offline: start it, or give it up with `dfs volume drain`.", n->url);
    else if (disk != NULL && (disk->number >= n->uuid_count || disk->uuid[0] == '\0'))
        reportf(&reporter, "'%.200s' on %s is not in use.", disk->path, n->url);
    else if (n != NULL && repair_nodes_of(&q->api->repair->repair_nodes, n) == NULL)
        reportf(&reporter, "The leader is out of memory.");
    if (n != NULL && said.count == 0) {
        *out = (struct move_end){n, disk != NULL ? disk->number : DIR_NONE};
        return true;
    }
    if (asks(q, "follow") && (n == NULL || !n->up))
        master_reply_rejected(q, 503, "starting", "%s", said.first[0]);
    else
        http_reply_error(q->http, n == NULL || (n->up && disk == NULL) ? 404 : 409, "%s", said.first[0]);
    return false;
}

/* ---- /disk/drain ---- */

/* `more` is a further sentence, or NULL. */
static void reply_disk_drain(struct master_req *q, const struct move_end *disk, const char *more)
{
    struct repair *r = q->api->repair;
    const struct repair_node *node = disk->node->repair_node;
    const struct fsm_location *location = disk_drain_location(r, disk->node, disk->dir);
    bool on = location != NULL && fsm_location_disk_drains(location);
    struct stats_server left = on ? disk_drain_left(r, node, disk->dir) : (struct stats_server){0};
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);
    const struct disk_report *report = data_node_disk_by_uuid(disk->node, disk->node->uuids[disk->dir].text);

    if (report != NULL && (on || more != NULL) && !asks(q, "cancel"))
        stop_check_drain(q->api->policies, disk->node, report, &reporter);
    bool done = on && disk_drain_say(r, node, disk->dir, &reporter);

    if (!on && location != NULL && fsm_location_server_drains(location))
        reportf(&reporter, "Disk %u of %s is still drained with its whole server: `dfs volume drain -cancel` ends that.", disk->dir,
                node->url);
    else if (!on && more == NULL)
        reportf(&reporter, "Disk %u of %s is not being drained.", disk->dir, node->url);
    if (more != NULL)
        shard_drain_say_dry_run(q->api->coding, disk->node, disk->dir, &reporter);
    if (more != NULL)
        reportf(&reporter, "%s This was a dry run.", more);
    jsonw_array_end(&w);
    jsonw_put_bool(&w, "Draining", on);
    jsonw_put_u64(&w, "VolumesLeft", left.volumes);
    jsonw_put_u64(&w, "BytesLeft", left.bytes);
    if (left.shards > 0)
        jsonw_put_u64(&w, "ShardsLeft", left.shards);
    jsonw_put_bool(&w, "Done", done);
    jsonw_put_bool(&w, "Failed", !on && asks(q, "follow"));
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void on_disk_drain_set(void *arg, int rc, const char *why)
{
    struct master_req *q = arg;
    struct move_end disk;

    planner_wake(q->api->repair);
    if (rc != 0)
        master_reply_rejected(q, 503, "leader", "%s", why);
    else if (find_end(q, "server", "dir", true, &disk))
        reply_disk_drain(q, &disk, NULL);
    http_req_drop(q->http);
}

static void propose_disk_drain(struct master_req *q, const struct fsm_location *location, bool on)
{
    if (location == NULL || disk_drain_set(q->api->repair, location, on, on_disk_drain_set, q) != 0)
        master_reply_rejected(q, 503, "leader", "the Raft log cannot take an entry now: try again");
    else
        http_req_hold(q->http);
}

static void begin_disk_drain(struct master_req *q, const struct move_end *disk, const struct fsm_location *location)
{
    struct stats_examples said = {0};
    struct reporter reporter = planner_speaker(q->api->repair, &said);

    if (!shard_drain_is_possible(q->api->coding, disk->node, disk->dir, &reporter) ||
        !disk_drain_is_possible(q->api->repair, disk->node->repair_node, disk->dir, &reporter))
        http_reply_error(q->http, 409, "Disk %u of %s cannot be drained. %s", disk->dir, disk->node->url, said.first[0]);
    else if (asks(q, "apply"))
        propose_disk_drain(q, location, true);
    else
        reply_disk_drain(q, disk, said.first[0]);
}

void master_disk_drain(struct master_req *q)
{
    struct repair *r = master_req_planner(q);
    const struct fsm_location *location;
    struct move_end disk;

    if (r == NULL || !find_end(q, "server", "dir", true, &disk))
        return;
    location = disk_drain_location(r, disk.node, disk.dir);
    bool on = location != NULL && fsm_location_disk_drains(location);

    if (location == NULL && planner_ready(r))
        master_reply_rejected(q, 503, "starting", "%s is still registering its directories", disk.node->url);
    else if (on && asks(q, "cancel") && asks(q, "apply"))
        propose_disk_drain(q, location, false);
    else if (on || asks(q, "cancel") || asks(q, "follow"))
        reply_disk_drain(q, &disk, on && asks(q, "cancel") ? "The drain would be cancelled." : NULL);
    else
        begin_disk_drain(q, &disk, location);
}

/* ---- /vol/move ---- */

static bool read_move(struct master_req *q, struct move *out)
{
    uint64_t id;

    if (http_params_u64(&q->params, "volumeId", 0, &id) != 0 || id == 0 || id > UINT32_MAX || text_of(q, "to")[0] == '\0') {
        http_reply_error(q->http, 400, "volumeId and to are required");
        return false;
    }
    *out = (struct move){.volume_id = (uint32_t)id, .from.dir = DIR_NONE};
    return (text_of(q, "from")[0] == '\0' || find_end(q, "from", "fromDir", false, &out->from)) &&
           find_end(q, "to", "toDir", false, &out->to);
}

void master_move(struct master_req *q)
{
    struct repair *r = master_req_planner(q);
    enum move_mode mode = !asks(q, "apply") ? MOVE_MODE_DRY_RUN : asks(q, "follow") ? MOVE_MODE_FOLLOW : MOVE_MODE_START;
    struct stats_examples said = {0};
    struct move move;
    struct jsonw w;

    if (r == NULL || !read_move(q, &move))
        return;
    struct reporter reporter = planner_speaker(r, &said);
    int rc = move_replica(r, &move, planner_ready(r) ? mode : MOVE_MODE_DRY_RUN, &reporter);

    if (rc == DFS_EBUSY) {
        master_reply_rejected(q, 503, "changing", "%s", said.first[0]);
    } else if (rc != 0 && rc != DFS_EAGAIN) {
        http_reply_error(q->http, rc == DFS_ENOTFOUND ? 404 : rc == DFS_EDENIED ? 409 : 500, "%s", said.first[0]);
    } else {
        master_req_begin_story(q, &w);
        for (uint32_t i = 0; i < said.count; i++)
            report_to_json(&w, said.first[i]);
        jsonw_array_end(&w);
        jsonw_put_bool(&w, "Done", rc == 0);
        jsonw_object_end(&w);
        master_reply_json(q, 200, &w);
    }
}
