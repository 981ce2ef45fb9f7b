/* Starts, checks and reports the drain of a volume server. */
#include "master/repair/drain.h"

#include <string.h>

#include "master/journals/dead_bytes.h"
#include "master/repair/choice.h"
#include "master/repair/claims.h"
#include "needle/err.h"

/* Among so few, a trial must fill the servers evenly like the drain, or it may fill the only target of a later volume. */
#define FEW_SERVERS 16u

/* False for a directory that the server at its address has lost, as that server may be a new one.  Also false for one that
 * was given up and for a placeholder, which the end of a drain would put in use. */
static bool is_current(struct repair *r, const struct fsm_location *location)
{
    struct topology *t = r->deps.topology;
    const struct data_node *n = topology_find_node(t, bytes_str(location->server));

    if (location->use == LOCATION_REPLACED)
        return false;
    return n == NULL || !n->up || n->uuid_count == 0 || topology_uuid_owner(t, NULL, bytes_str(location->uuid)) == n;
}

/* The server's next directory after that one; NULL gives the first. */
static const struct fsm_location *next_dir(struct repair *r, const char *url, const struct fsm_location *after)
{
    const struct fsm *fsm = raft_cluster_fsm(r->deps.raft);

    for (uint32_t i = after != NULL ? after->number : 0; i < fsm->location_count; i++)
        if (strcmp(fsm->locations[i].server, url) == 0 && is_current(r, &fsm->locations[i]))
            return &fsm->locations[i];
    return NULL;
}

static void mark_node(struct repair *r, struct data_node *n, bool is_draining)
{
    if (n->draining == is_draining)
        return;
    n->draining = is_draining;
    for (uint32_t i = 0; i < n->volume_count; i++)
        topology_refresh(r->deps.topology, n->volumes[i]);
}

/* Of an offline server only the latest directory counts, because the others may be those of a removed server at that address. */
void drain_mark(struct repair *r)
{
    const struct fsm *fsm = raft_cluster_fsm(r->deps.raft);
    bool has_drain = false;

    for (uint32_t i = 0; i < fsm->location_count; i++) {
        const struct fsm_location *location = &fsm->locations[i];
        struct repair_node *node = fsm_location_server_drains(location) && is_current(r, location)
                                    ? repair_nodes_at(&r->repair_nodes, location->server)
                                    : NULL;

        if (node != NULL)
            has_drain = node->now.draining = true;
        else if (has_drain && location->use != LOCATION_REPLACED &&
                 (node = repair_nodes_find(&r->repair_nodes, location->server)) != NULL)
            node->now.draining &= repair_node_is_up(node);
    }
    TOPOLOGY_FOREACH_NODE (n, r->deps.topology)
        if (n->repair_node != NULL)
            mark_node(r, n, n->repair_node->now.draining);
}

void drain_note_cancelled(struct repair *r, const char *url)
{
    struct data_node *n = topology_find_node(r->deps.topology, bytes_str(url));
    bool is_on;

    if (n != NULL && drain_is_on(r, url, &is_on) == 0 && !is_on)
        mark_node(r, n, false);
}

struct stats_server drain_left(const struct repair *r, const struct repair_node *node)
{
    struct stats_server left = {.volumes = node->last.to_drain, .shards = node->shards, .is_unconfirmed = !planner_knows_shards(r)};

    memcpy(left.url, node->url, sizeof left.url);
    if (repair_node_is_up(node)) { /* also volumes that have no set yet */
        uint32_t has = node->node->volume_count + (uint32_t)node->node->pending_volumes;

        left.volumes = has > left.volumes ? has : left.volumes;
        left.bytes = node->node->weight_bytes;
    }
    if (repair_node_is_up(node) && stats_server_is_drained(&left))
        left.is_needed = r->deps.is_needed(r->deps.arg, node->node);
    return left;
}

int drain_is_on(struct repair *r, const char *url, bool *out)
{
    const struct data_node *n = topology_find_node(r->deps.topology, bytes_str(url));
    const struct fsm_location *location = next_dir(r, url, NULL);

    if (location == NULL)
        return DFS_ENOTFOUND;
    for (*out = false; location != NULL; location = next_dir(r, url, location))
        *out = fsm_location_server_drains(location) || (*out && n != NULL && n->up);
    return 0;
}

static void discount_server(struct data_node *n, double dead_share)
{
    for (uint8_t type = 0; n->repair_node != NULL && type <= n->last_type; type++) {
        uint64_t weight_bytes = min_u64(data_node_disks(n, type).weight_bytes, INT64_MAX / DISK_TYPES_MAX / 2);

        promises_add(&n->repair_node->trial, type, -(int64_t)(dead_share * (double)weight_bytes), 0);
    }
}

double drain_begin_trial(struct repair *r)
{
    double dead_share = journals_dead_share(r->deps.journals);

    TOPOLOGY_FOREACH_NODE (n, r->deps.topology)
        discount_server(n, dead_share);
    repair_nodes_sort(&r->repair_nodes, DISK_TYPE_ANY);
    return dead_share;
}

bool drain_look(struct repair *r, uint32_t volume_id, double dead_share, struct condition *out)
{
    if (!planner_look(r, volume_id, out))
        return false;
    out->claim.bytes -= (uint64_t)(dead_share * (double)out->claim.bytes);
    return true;
}

bool drain_finds_target(struct repair *r, const struct data_node *n, const struct condition *condition,
                        const struct reporter *reporter)
{
    struct choice choice = {.volume = condition, .work_item = &(struct work_item){0}, .without = n, .with_backfills = true,
                            .by_volume_copy = condition->legacy};
    struct placement goal;

    choice_target(r, &choice, &goal);
    if (goal.count < condition->set_view.wanted) {
        choice_say_missing(r, &choice, &goal, reporter);
        return false;
    }
    for (uint32_t i = 0; i < goal.count; i++) {
        struct repair_node *node = goal.nodes[i]->repair_node;

        if (condition_replica_at(condition, node->node) == NULL)
            promises_add(&node->trial, choice_disk_type(condition, node), (int64_t)condition->claim.bytes, 1);
    }
    if (r->repair_nodes.count <= FEW_SERVERS)
        repair_nodes_sort(&r->repair_nodes, DISK_TYPE_ANY);
    return true;
}

static bool sums_fit(const struct repair *r, const struct data_node *n, double dead_share, const struct reporter *reporter)
{
    struct room_claim claim = claims_for(r, COPY_TO_MOVE, n->weight_bytes);
    uint64_t bytes = 0, slots = 0;

    TOPOLOGY_FOREACH_NODE (other, r->deps.topology) {
        bytes += (uint64_t)(dead_share * (double)min_u64(other->weight_bytes, INT64_MAX));
        if (other != n && data_node_free_slots(other) > 0) {
            struct collection_room room = room_of_node(other, DISK_TYPE_ANY, claim.keeps_floor);
            uint64_t kept_bytes = (uint64_t)(claim.clients_share * (double)room.capacity_bytes);
            uint64_t spare_bytes = room.usable_bytes - min_u64(room.usable_bytes, kept_bytes);

            bytes += spare_bytes;
            slots += data_node_trial_slots(other, DISK_TYPE_ANY, min_u64(spare_bytes, claim.bytes));
        }
    }
    if (bytes >= claim.bytes && slots >= n->volume_count)
        return true;
    reportf(reporter,
            "It has %u replicas with %s in total; the other servers have %s and %s free. Add a server or free some space.",
            n->volume_count, phrase_bytes(claim.bytes).text, phrase_count(slots, "slot", "slots").text, phrase_bytes(bytes).text);
    return false;
}

bool drain_is_possible(struct repair *r, const char *url, const struct reporter *reporter)
{
    const struct data_node *n = topology_find_node(r->deps.topology, bytes_str(url));
    uint32_t most = DRAIN_TRIAL_LOOKS_MAX / (r->repair_nodes.count + 16);
    double dead_share = drain_begin_trial(r);
    bool possible = n == NULL || n->volume_count <= most || sums_fit(r, n, dead_share, reporter);
    struct condition condition;

    for (uint32_t i = 0; possible && n != NULL && i < n->volume_count && i < most; i++)
        possible = !drain_look(r, n->volumes[i]->id, dead_share, &condition) || drain_finds_target(r, n, &condition, reporter);
    repair_nodes_end_trial(&r->repair_nodes);
    return possible;
}

int drain_set(struct repair *r, const char *url, bool on, raft_done_fn *done, void *arg)
{
    const struct fsm_location *location = next_dir(r, url, NULL);
    int rc = location != NULL ? 0 : DFS_ENOTFOUND;

    while (rc == 0 && location != NULL) {
        struct entry e = {.op = ENTRY_LOCATION, .location = *location};

        fsm_location_set_drains(&e.location, on, fsm_location_disk_drains(location));
        location = next_dir(r, url, location);
        rc = raft_cluster_propose(r->deps.raft, &e, location == NULL ? done : NULL, arg);
    }
    return rc;
}

static void on_directory_set(void *repair, int rc, const char *)
{
    if (rc == 0)
        planner_wake(repair);
}

int drain_set_directory(struct repair *r, const struct fsm_location *location, bool on)
{
    struct entry e = {.op = ENTRY_LOCATION, .location = *location};

    fsm_location_set_drains(&e.location, on, fsm_location_disk_drains(location));
    return raft_cluster_propose(r->deps.raft, &e, on_directory_set, r);
}

uint32_t drain_count_disks(struct repair *r, const char *url)
{
    uint32_t count = 0;

    for (const struct fsm_location *l = next_dir(r, url, NULL); l != NULL; l = next_dir(r, url, l))
        count += fsm_location_disk_drains(l);
    return count;
}

void drain_say_dry_run(struct repair *r, const char *url, const struct reporter *reporter)
{
    const struct data_node *n = topology_find_node(r->deps.topology, bytes_str(url));

    if (n != NULL && n->up)
        reportf(reporter, "%s (%s) would move from %s to other servers. This was a dry run.",
                phrase_count(n->volume_count, "replica", "replicas").text, phrase_bytes(n->weight_bytes).text, url);
    else
        reportf(reporter, "%s is offline: its replicas would be rebuilt on other servers where possible. This was a dry run.", url);
}

bool drain_say(struct repair *r, const char *url, const struct reporter *reporter)
{
    const struct repair_node *node = repair_nodes_at(&r->repair_nodes, url);
    struct stats_server left;

    if (node == NULL || !node->last.draining) {
        reportf(reporter, "%s gets no new data, and its replicas are being moved to other servers.", url);
        return false;
    }
    left = drain_left(r, node);
    const struct data_node *n = topology_find_node(r->deps.topology, bytes_str(url));
    if (stats_server_is_drained(&left) && n != NULL && n->up && n->legacy_shards != NULL) {
        reportf(reporter, "%s still has shards that SeaweedFS has made, which are not moved: run `dfs ec adopt`.", url);
        return false;
    }
    repair_stats_say_drain(&left, reporter);
    if (left.volumes > 0 && (r->repair_stats.locked || repair_stats_needs_operator(&r->repair_stats)))
        reportf(reporter, "The drain may be blocked: see `dfs cluster status`.");
    else if (left.shards > 0)
        reportf(reporter, "`dfs ec status` shows the progress of the shards.");
    return stats_server_is_drained(&left);
}
