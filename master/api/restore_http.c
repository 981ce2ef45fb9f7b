/* Serves /vol/restore, by which `dfs restore -collection` reserves the ids of a backup, learns whether a volume may be brought back
 * and to which server, and follows its replication.  The leader keeps no state for a restore, so each request may be repeated.
 * cli/backup/DESIGN.md has the rules. */
#include "master/api/master_req.h"
#include "master/base/emptied_volumes.h"
#include "master/growth/volume_growth.h"
#include "master/lookup/lookup.h"
#include "master/repair/accept.h"
#include "master/repair/planner.h"
#include "needle/err.h"
#include "net/health/advice.h"

struct restore_query {
    char collection[COLLECTION_NAME_MAX + 1];
    uint64_t volume_id, key_ceiling, max_volume_id;
    struct replica_placement placement;
    bool applies;
};

static void reply_state(struct master_req *q, const char *state, const char *server)
{
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    jsonw_put_str(&w, "State", state);
    jsonw_put_str(&w, "Server", server);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* Moves both sequences past the ids of the backup.  Returns whether the log has that. */
static bool reserve_ids(struct master_api *api, const struct restore_query *p)
{
    const struct fsm_ids *stored = &raft_cluster_fsm(api->raft)->ids;

    sequencer_saw_key(api->sequencer, p->key_ceiling);
    sequencer_saw_volume(api->sequencer, (uint32_t)p->max_volume_id);
    sequencer_settle(api->sequencer);
    return stored->key_high_water > p->key_ceiling && stored->max_volume_id >= sequencer_max_volume_id(api->sequencer);
}

/* Rejects the request while a server is offline that is not drained.  Only that server knows what its trash has, and the masters
 * accept a deleted volume again only when no former member can return with it. */
static bool rejects_for_offline_server(struct master_req *q)
{
    const struct fsm *state = raft_cluster_fsm(q->api->raft);

    for (const struct fsm_location *l = state->locations; l < state->locations + state->location_count; l++) {
        const struct data_node *n = topology_node_at(q->api->topology, bytes_str(l->server));

        if (l->use != LOCATION_IN_USE || (n != NULL && n->up))
            continue;
        master_reply_rejected(
            q, 409, "offline", "%s is offline, and may have a newer replica. Start it, or if it is permanently lost, run: %s",
            l->server, advice_command("dfs volume drain -wait=false -master %s %s", q->api->self->address, l->server).text);
        return true;
    }
    return false;
}

/* A member that is offline counts as a replica, because it is the planner's business and not the restore's. */
static void reply_present(struct master_req *q, const struct restore_query *p, const struct condition *condition)
{
    uint32_t wanted = replica_placement_copies(policy_sets(condition->policy, POLICY_REPLICATION) ? condition->policy->replication
                                                                                                  : condition->rp);
    uint32_t members = condition->set_view.set.count - set_record_count(&condition->set_view.set, ROLE_BACKFILLING);
    const char *server = "";

    FOREACH_REPLICA (replica, &condition->set_view)
        server = replica_serves(replica) ? replica->url : server;
    if (members >= min_u64(wanted, condition->set_view.wanted)) {
        reply_state(q, "complete", server);
        return;
    }
    if (p->applies) {
        repair_skip_delay(q->api->repair, condition->set_view.set.volume_id);
        planner_wake(q->api->repair);
    }
    reply_state(q,
                condition->backfilling > 0            ? "backfilling"
                : wanted > q->api->topology->nodes_up ? "lacks-servers"
                                                      : "incomplete",
                server);
}

/* A disk that is merely not mounted looks like a lost one, so only the operator gives a volume up. */
static void reply_lost(struct master_req *q, const struct restore_query *p)
{
    struct stats_examples said = {0};
    struct reporter reporter = planner_speaker(q->api->repair, &said);

    if (!http_params_bool(&q->params, "acceptLoss", false))
        reply_state(q, "lost", "");
    else if (!p->applies)
        reply_state(q, "absent", "");
    else if (accept_replica(q->api->repair, (uint32_t)p->volume_id, ACCEPT_NONE, true, &reporter) == DFS_EDENIED)
        master_reply_rejected(q, 409, "stale", "%s `dfs status` shows how to go on with it", said.first[0]);
    else
        reply_state(q, "changing", "");
}

static void reply_existing(struct master_req *q, const struct restore_query *p, const struct condition *condition)
{
    if (condition->set_view.collection != fsm_collection_hash(p->collection))
        reply_state(q, "taken", "");
    else if (condition->full > 0 && condition->set_view.undecodable)
        master_reply_rejected(q, 409, "offline", "too many of its shards are offline or lost: `dfs status` shows how to go on");
    else if (condition->full > 0)
        reply_present(q, p, condition);
    else if (condition->set_view.changing || accept_starting_server(q->api->repair, condition) != NULL)
        reply_state(q, "changing", "");
    else if (!rejects_for_offline_server(q))
        reply_lost(q, p);
}

/* One replica is better than none, so a server is also named if the placement cannot be met. */
static void reply_target(struct master_req *q, const struct restore_query *p)
{
    static const struct placement_filter anywhere;
    struct data_node *nodes[GROWTH_REPLICAS_MAX];
    char why[512];
    uint32_t count;

    if (volume_growth_place(q->api->grower, p->placement, DISK_TYPE_ANY, &anywhere, nodes, &count, why, sizeof why) == 0 ||
        volume_growth_place(q->api->grower, (struct replica_placement){0}, DISK_TYPE_ANY, &anywhere, nodes, &count, why,
                            sizeof why) == 0)
        reply_state(q, "absent", nodes[0]->url);
    else
        master_reply_rejected(q, 409, "full", "%s", why);
}

static void reply_missing(struct master_req *q, const struct restore_query *p)
{
    const struct fsm *state = raft_cluster_fsm(q->api->raft);
    uint32_t id = (uint32_t)p->volume_id;
    struct lookup_servers servers;
    struct set_view s;
    int rc = lookup_volume(q->api->lookups, http_params_get(&q->params, "volumeId"), BYTES_NONE, &id, &servers);

    set_view_get(q->api->controller, id, &s);
    bool is_changing = rc == DFS_EAGAIN || s.changing || s.being_made || s.volume != NULL;
    FOREACH_REPLICA (replica, &s)
        is_changing |= replica->heard; /* it is removing its files */

    if (is_changing)
        reply_state(q, "changing", "");
    else if (rc == 0) /* by SeaweedFS's shards */
        reply_state(q, "taken", "");
    else if (rejects_for_offline_server(q))
        return;
    else if (!s.awaits_restore && lookup_may_exist_without_set(q->api->lookups, id))
        master_reply_rejected(q, 409, "offline", "it may be in a data directory that is missing: `dfs status` names that");
    else if (emptied_volumes_was_empty(state, id) && !http_params_bool(&q->params, "accept", false))
        reply_state(q, "emptied", "");
    else
        reply_target(q, p);
}

static bool parse_query(const struct master_req *q, struct restore_query *p)
{
    struct bytes replication = http_params_get(&q->params, "replication");

    *p = (struct restore_query){.applies = http_params_bool(&q->params, "apply", false)};
    return collection_name_text(http_params_get(&q->params, "collection"), p->collection) == 0 &&
           http_params_u64(&q->params, "volumeId", 0, &p->volume_id) == 0 && p->volume_id <= UINT32_MAX &&
           http_params_u64(&q->params, "maxVolumeId", 0, &p->max_volume_id) == 0 && p->max_volume_id <= UINT32_MAX &&
           p->max_volume_id >= max_u64(p->volume_id, 1) && http_params_u64(&q->params, "keyCeiling", 0, &p->key_ceiling) == 0 &&
           p->key_ceiling < SEQUENCER_KEY_END / 4 * 3 &&
           (replication.n == 0 || replica_placement_parse(replication, &p->placement) == 0);
}

void master_restore(struct master_req *q)
{
    struct restore_query p;
    struct condition condition;

    if (!parse_query(q, &p)) {
        http_reply_error(q->http, 400, "the request lacks maxVolumeId, or has an invalid id, collection or replication");
        return;
    }
    if (master_req_planner(q) == NULL)
        return;
    if (topology_collection_role(q->api->topology, p.collection) != COLLECTION_USER)
        reply_state(q, "gateways", "");
    else if (p.volume_id == 0 && p.applies && !reserve_ids(q->api, &p))
        master_reply_rejected(q, 503, "changing", "the masters have not stored the ids of the backup yet: try again");
    else if (p.volume_id == 0)
        reply_state(q, "complete", "");
    else if (planner_look(q->api->repair, (uint32_t)p.volume_id, &condition) && !condition.set_view.awaits_restore)
        reply_existing(q, &p, &condition);
    else
        reply_missing(q, &p);
}
