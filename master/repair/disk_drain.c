/* Starts, checks and reports the drain of one data directory. */
#include "master/repair/disk_drain.h"

#include <string.h>

#include "master/base/locations.h"
#include "master/repair/choice.h"
#include "master/repair/drain.h"
#include "master/repair/local_move.h"
#include "master/topology/disk_report.h"

/* Volumes of the server that disk_drain_is_possible() visits, and those of the directory that it evaluates: some milliseconds. */
#define TRIAL_VISITS_MAX 200000u
#define TRIAL_VOLUMES_MAX 20000u

const struct fsm_location *disk_drain_location(struct repair *r, const struct data_node *n, uint32_t dir)
{
    uint32_t number = controller_location(r->deps.controller, n, dir);

    return number != 0 ? &raft_cluster_fsm(r->deps.raft)->locations[number - 1] : NULL;
}

bool disk_drain_mark(struct repair *r, struct repair_node *node)
{
    struct data_node *n = node->node;
    bool changed = false, begun = false;

    for (uint32_t i = 0; n != NULL && i < n->uuid_count; i++) {
        const struct fsm_location *location = disk_drain_location(r, n, i);
        bool on = location != NULL && fsm_location_disk_drains(location);

        node->dirs[i].now = (struct dir_tally){.counted = on};
        if (n->uuids[i].draining == on)
            continue;
        n->uuids[i].draining = on;
        node->dirs[i].last = (struct dir_tally){0};
        changed = true;
        begun |= on;
    }
    for (uint32_t i = 0; changed && i < n->volume_count; i++)
        topology_refresh(r->deps.topology, n->volumes[i]);
    return begun;
}

/* ---- progress ---- */

static void tally(struct repair_node *node, uint32_t dir, const struct work_item *w, const struct condition *condition,
                  uint64_t done_bytes)
{
    if (dir >= node->dir_count) /* the report is from before the server released directories */
        return;
    struct dir_tally *t = &node->dirs[dir].now;

    t->volumes++;
    t->bytes += condition->bytes - min_u64(done_bytes, condition->bytes);
    t->blocked += ((w->outcome & TRAIT(BLOCKED)) | (condition->traits & TRAIT(UNAVAILABLE))) != 0;
}

/* A broken replica is retired before it is rebuilt on the same server, and its drain lasts until the rebuild has ended.  A new
 * leader does not know what was retired, so a rebuild also counts for the draining directories of its target. */
static bool count_rebuild(struct repair *r, const struct work_item *w, const struct condition *condition)
{
    struct data_node *n = locations_server(r->deps.locations, w->retired_location);
    bool any = false;

    FOREACH_REPLICA (replica, &condition->set_view)
        if (n == NULL && replica_is_backfilling(replica))
            n = replica->node;
    for (uint32_t i = 0; n != NULL && n->repair_node != NULL && i < n->uuid_count; i++) {
        if (!n->uuids[i].draining)
            continue;
        tally(n->repair_node, i, w, condition, 0);
        any = true;
    }
    return any;
}

bool disk_drain_count(struct repair *r, const struct work_item *w, const struct condition *condition)
{
    bool any = false;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (!replica->disk_draining || replica->node == NULL || (replica->role == ROLE_OUTSIDE && !replica_is_stray(replica)))
            continue;
        tally(replica->node->repair_node, replica->dir, w, condition,
              replica->move == MOVE_RUNNING ? replica->report->done_bytes : 0);
        any = true;
    }
    return any || (condition->full > 0 && condition->full < condition->set_view.wanted && count_rebuild(r, w, condition));
}

/* The server's own count includes volumes that have no set yet, and retired ones that are still open. */
struct stats_server disk_drain_left(const struct repair *r, const struct repair_node *node, uint32_t dir)
{
    const struct disk_report *disk = data_node_disk_by_uuid(node->node, node->node->uuids[dir].text);
    const struct dir_tally *t = &node->dirs[dir].last;
    struct stats_server left = {
        .volumes = t->volumes, .bytes = t->bytes, .shards = node->dirs[dir].shards, .is_disk = true, .disk = dir};

    memcpy(left.url, node->url, sizeof left.url);
    if (disk != NULL)
        left.volumes = (uint32_t)min_u64(max_u64(left.volumes, (uint64_t)disk->volumes + disk->unserved), UINT32_MAX);
    left.holds_master = disk != NULL && disk->holds_master;
    left.is_journal_dir = disk != NULL && disk->disk_type == DISK_TYPE_JOURNAL;
    /* Until the server knows of the drain, it may create another volume there. */
    left.is_unconfirmed = !t->counted || disk == NULL || !disk->draining || node->node->loading || !planner_knows_shards(r);
    return left;
}

static void say_obstacles(const struct repair *r, const struct dir_tally *t, const struct disk_report *disk,
                          const struct reporter *reporter)
{
    const struct repair_stats *c = &r->repair_stats;

    if (c->locked)
        reportf(reporter, "The drain waits while %s holds the lock of `weed shell`.", c->locked_by);
    if (disk->unserved > 0)
        reportf(reporter,
                "%s unmounted, erasure-coded or on a remote tier, and cannot be moved. Mount such volumes, or move their files.",
                phrase_count(disk->unserved, "volume there is", "volumes there are").text);
    if (t->blocked == 0)
        return;
    reportf(reporter, "%s blocked; the drain continues when the cause is removed.",
            phrase_count(t->blocked, "replica is", "replicas are").text);
    for (uint32_t i = 0; i < c->unavailable.count; i++)
        reporter->say(reporter->arg, c->unavailable.first[i]);
    for (uint32_t i = 0; i < c->blocked.count; i++)
        reporter->say(reporter->arg, c->blocked.first[i]);
}

bool disk_drain_say(const struct repair *r, const struct repair_node *node, uint32_t dir, const struct reporter *reporter)
{
    const struct disk_report *disk = data_node_disk_by_uuid(node->node, node->node->uuids[dir].text);
    struct stats_server left = disk_drain_left(r, node, dir);
    bool done = stats_server_is_drained(&left);

    if (done && disk->trash_bytes > 0)
        reportf(reporter, "The trash on the disk still holds %s, which `dfs undo` cannot restore once the disk is removed.",
                phrase_bytes(disk->trash_bytes).text);
    repair_stats_say_drain(&left, reporter);
    if (!done && !left.is_unconfirmed)
        say_obstacles(r, &node->dirs[dir].last, disk, reporter);
    return done;
}

/* ---- starting ---- */

struct trial {
    struct repair *repair;
    struct repair_node *server;
    uint32_t searches_left;
    double dead_share;
    uint32_t local, remote;
    uint64_t bytes;
    struct stats_examples missing;
};

static bool fits_locally(struct trial *t, const struct condition *condition, const struct replica_view *replica, bool any_type)
{
    uint32_t dir = local_move_target(condition, replica, any_type);

    if (dir == DIR_NONE)
        return false;
    t->server->dirs[dir].trial.bytes += (int64_t)condition->file_bytes;
    t->server->dirs[dir].trial.slots++;
    t->local++;
    return true;
}

/* In the order in which the planner tries the targets.  A replica that is not a member is only retired. */
static bool fits(struct trial *t, uint32_t volume_id)
{
    struct reporter reporter = planner_speaker(t->repair, &t->missing);
    struct condition condition;
    const struct replica_view *replica =
        drain_look(t->repair, volume_id, t->dead_share, &condition) ? condition_replica_at(&condition, t->server->node) : NULL;

    if (replica == NULL || replica->replica == NULL || (replica->role != ROLE_FULL && condition.full >= condition.set_view.wanted))
        return true;
    t->bytes += condition.bytes;
    if (fits_locally(t, &condition, replica, false))
        return true;
    t->missing.count = 0;
    if (t->searches_left == 0 || drain_finds_target(t->repair, t->server->node, &condition, &reporter)) {
        t->searches_left -= t->searches_left > 0;
        t->remote++;
        return true;
    }
    return choice_allows_other_type(&condition) && fits_locally(t, &condition, replica, true);
}

bool disk_drain_is_possible(struct repair *r, struct repair_node *node, uint32_t dir, const struct reporter *reporter)
{
    struct trial t = {.repair = r, .server = node, .searches_left = DRAIN_TRIAL_LOOKS_MAX / (r->repair_nodes.count + 16)};
    const struct data_node *n = node->node;
    bool possible = true;
    uint32_t i = 0;

    t.dead_share = drain_begin_trial(r);
    for (; possible && i < n->volume_count && i < TRIAL_VISITS_MAX && t.local + t.remote < TRIAL_VOLUMES_MAX; i++)
        possible = topo_volume_replica(n->volumes[i], n)->disk_id != dir || fits(&t, n->volumes[i]->id);
    repair_nodes_end_trial(&r->repair_nodes);
    if (!possible)
        reportf(reporter,
                "No other directory of the server has a slot and space of the right disk type, so add a disk. Otherwise: %s",
                t.missing.first[0]);
    else
        reportf(reporter, "%s%s (%s) would move: %u to other disks of the server, and %u to other servers.",
                i < n->volume_count ? "At least " : "", phrase_count(t.local + t.remote, "replica", "replicas").text,
                phrase_bytes(t.bytes).text, t.local, t.remote);
    return possible;
}

int disk_drain_set(struct repair *r, const struct fsm_location *location, bool on, raft_done_fn *done, void *arg)
{
    struct entry e = {.op = ENTRY_LOCATION, .location = *location};

    fsm_location_set_drains(&e.location, fsm_location_server_drains(location), on);
    return raft_cluster_propose(r->deps.raft, &e, done, arg);
}
