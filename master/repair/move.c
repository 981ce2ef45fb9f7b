/* Checks an operator's move of one replica, hands it to the planner, and reports its progress. */
#include "master/repair/move.h"

#include <stdio.h>

#include "master/repair/choice.h"
#include "master/repair/conversion.h"
#include "master/repair/local_move.h"
#include "master/sets/rules.h"
#include "master/topology/disk_report.h"
#include "needle/err.h"

struct request {
    struct repair *repair;
    const struct move *move;
    const struct reporter *reporter;
    struct condition volume;
    const struct replica_view *source, *arrived; /* a full member at either end, or NULL */
    uint32_t target_dir;
};

struct end_name {
    char text[ADDR_TEXT_MAX + 208];
};

static struct end_name name_of(const struct data_node *n, uint32_t dir)
{
    const struct disk_report *disk = dir < n->uuid_count ? data_node_disk_by_uuid(n, n->uuids[dir].text) : NULL;
    struct end_name name;

    snprintf(name.text, sizeof name.text, "%s%s%.200s", n->url, disk != NULL ? ":" : "", disk != NULL ? disk->path : "");
    return name;
}

static bool is_at(const struct replica_view *replica, const struct move_end *end)
{
    return replica->node != NULL && replica->node == end->node && (end->dir == DIR_NONE || replica->dir == end->dir);
}

/* Within one server, the end that names a directory excludes it from the other end. */
static void find_ends(struct request *q)
{
    const struct move *m = q->move;

    FOREACH_REPLICA (replica, &q->volume.set_view) {
        if (replica->role != ROLE_FULL)
            continue;
        if (is_at(replica, &m->to) && !(m->from.dir != DIR_NONE && is_at(replica, &m->from)))
            q->arrived = replica;
        else if (m->from.node == NULL || is_at(replica, &m->from))
            q->source = replica;
    }
}

/* Reports the progress if the move is under way. */
static bool say_progress(const struct request *q)
{
    const struct move *m = q->move;
    const struct work_item *w = id_table_find(&q->repair->work_items, m->volume_id);
    const struct replica_view *replica = q->source, *copying = replica;
    bool is_queued = w != NULL && w->move.is_named && w->move.to == m->to.node && w->move.from_location == replica->location;
    bool is_running = replica->move == MOVE_RUNNING && replica->node == m->to.node;

    if (replica->node != m->to.node) {
        copying = condition_replica_at(&q->volume, m->to.node);
        is_running = replica->leaving && copying != NULL && copying->role <= ROLE_BACKFILLING;
    }
    if (is_running && q->arrived != NULL)
        reportf(q->reporter, "Volume %u is copied, and its replica on %s is being retired.", m->volume_id, replica->url);
    else if (is_running)
        reportf(q->reporter, "Volume %u is being moved: %s of %s are copied.", m->volume_id,
                phrase_bytes(min_u64(copying->report->done_bytes, q->volume.bytes)).text, phrase_bytes(q->volume.bytes).text);
    else if (is_queued)
        reportf(q->reporter, "Volume %u waits for its turn to be moved.", m->volume_id);
    if ((is_running || is_queued) && (q->repair->repair_stats.locked || (w != NULL && (w->outcome & TRAIT(BLOCKED)) != 0)))
        reportf(q->reporter, "The move is blocked: see `dfs cluster status`.");
    return is_running || is_queued;
}

/* ---- checks: each reports the cause if it fails ---- */

static int reject(const struct request *q, const char *why)
{
    reportf(q->reporter, "Volume %u cannot be moved to %s: %s.", q->move->volume_id,
            name_of(q->move->to.node, q->move->to.dir).text, why);
    return DFS_EDENIED;
}

static int check_volume(const struct request *q)
{
    const struct condition *condition = &q->volume;
    const struct work_item *w = id_table_find(&q->repair->work_items, q->move->volume_id);

    if (condition->legacy)
        return reject(q, "it has a replica on a server that runs SeaweedFS or lacks the cluster key");
    if ((condition->traits & (NEEDS_REPAIR | TRAIT(INCONSISTENT) | TRAIT(CORRUPT))) != 0 || !replica_serves(q->source))
        return reject(q, "it must be repaired first, and `dfs cluster status` says why");
    if (condition->backfilling > 0 || local_move_is_running(condition) || (w != NULL && w->move.to != NULL))
        return reject(q, "another move or a backfill of it is in progress");
    if ((condition->traits & ~TRAIT(MOVING)) == 0)
        return 0;
    reportf(q->reporter, "The replicas of volume %u are still being compared or retired: try again.", q->move->volume_id);
    return DFS_EBUSY;
}

static int reject_type(const struct request *q, uint8_t type, bool by_policy)
{
    char why[DISK_TYPE_NAME_MAX + 80];

    snprintf(why, sizeof why, "%s needs a disk of type '%s'", by_policy ? "the policy of its collection" : "the volume",
             disk_types_shown(&q->repair->deps.topology->disk_types, type));
    return reject(q, why);
}

/* Also sets q->target_dir. */
static int check_dir(struct request *q)
{
    const struct move_end *to = &q->move->to;
    const struct repair_node *node = to->node->repair_node;
    uint8_t type = condition_disk_type(&q->volume);
    bool by_policy = conversion_disk_type(q->repair, &q->volume, &type);
    uint32_t source_dir = q->source->node == to->node ? q->source->dir : DIR_NONE;
    struct room_claim claim = {.bytes = source_dir != DIR_NONE ? q->volume.file_bytes : q->volume.bytes};

    if (to->dir != DIR_NONE ? !disk_type_suits(to->node->uuids[to->dir].disk_type, type)
                            : to->node->max_volumes > 0 && data_node_disks(to->node, type).max_volumes == 0)
        return reject_type(q, type, by_policy);
    if (to->dir != DIR_NONE && to->node->uuids[to->dir].draining)
        return reject(q, "that directory is being drained");
    q->target_dir = to->dir != DIR_NONE ? to->dir : repair_node_other_dir(node, source_dir, type, claim);
    if (q->target_dir == DIR_NONE || !repair_node_dir_has_room(node, q->target_dir, claim))
        return reject(q, "no working disk there has a free slot and enough space");
    return 0;
}

static int check_target(struct request *q)
{
    struct data_node *n = q->move->to.node;
    const struct replica_view *there = condition_replica_at(&q->volume, n);
    bool is_local = q->source->node == n;
    char why[100], rp[4];

    if (!n->keeps_sets || (is_local && n->disk_count == 0))
        return reject(q, "that server needs a newer version of dfs");
    if (!repair_node_is_open(n->repair_node))
        return reject(q, "that server is offline, drained or in maintenance");
    if (is_local && q->source->reported && rules_why_no_move(&q->volume.set_view, q->source->location) != NULL)
        return reject(q, rules_why_no_move(&q->volume.set_view, q->source->location));
    if (!is_local && there != NULL && (there->role == ROLE_FULL || replica_is_stray(there)))
        return reject(q, "that server has a replica of it already");
    if (!is_local && !choice_move_is_safe(&q->volume, q->source->node, n)) {
        replica_placement_format(q->volume.rp, rp);
        snprintf(why, sizeof why, "replication %s needs its replicas in other racks, data centers or hosts", rp);
        return reject(q, why);
    }
    return check_dir(q);
}

/* ---- the request ---- */

static int start(const struct request *q)
{
    struct work_item *w = planner_touch(q->repair, q->move->volume_id);

    if (w == NULL) {
        reportf(q->reporter, "The leader is out of memory.");
        return DFS_ENOMEM;
    }
    planner_plan_move(q->repair, w, q->source->node, q->source->dir, q->move->to.node, q->target_dir);
    w->move.is_named = true;
    return 0;
}

static int check_and_start(struct request *q, enum move_mode mode)
{
    struct move_failure *failure = planner_move_failure(q->repair, q->move->volume_id);
    int rc = failure != NULL && mode == MOVE_MODE_FOLLOW ? reject(q, failure->why) : check_volume(q);

    if (rc == 0)
        rc = check_target(q);
    if (rc == 0 && mode != MOVE_MODE_DRY_RUN)
        rc = start(q);
    if (rc != 0)
        return rc;
    if (failure != NULL && mode == MOVE_MODE_START)
        failure->volume_id = 0;
    reportf(q->reporter, "Volume %u (%s) %s from %s to %s.", q->move->volume_id, phrase_bytes(q->volume.bytes).text,
            mode == MOVE_MODE_DRY_RUN ? "would move" : "moves", name_of(q->source->node, q->source->dir).text,
            name_of(q->move->to.node, q->target_dir).text);
    return DFS_EAGAIN;
}

int move_replica(struct repair *r, const struct move *m, enum move_mode mode, const struct reporter *reporter)
{
    struct request q = {.repair = r, .move = m, .reporter = reporter};

    if (repair_nodes_of(&r->repair_nodes, m->to.node) == NULL || !planner_look(r, m->volume_id, &q.volume)) {
        if (topology_find(r->deps.topology, m->volume_id) != NULL && q.volume.set_view.set.generation == 0) {
            reportf(reporter, "Volume %u has no replica set yet: try again.", m->volume_id);
            return DFS_EBUSY;
        }
        reportf(reporter, "Volume %u does not exist: `dfs volume ls` lists the volumes.", m->volume_id);
        return DFS_ENOTFOUND;
    }
    if (m->from.node == NULL && q.volume.set_view.wanted > 1)
        return reject(&q, "it has several replicas, so name the server of the one that moves");
    if (m->from.node == m->to.node && m->from.dir == m->to.dir)
        return reject(&q, "the source and the target are the same");
    if (m->from.node != NULL && !m->from.node->up)
        return reject(&q, "the source server is offline");
    find_ends(&q);
    if (q.source == NULL && q.arrived != NULL) {
        reportf(reporter, "Volume %u is on %s.", m->volume_id, name_of(q.arrived->node, q.arrived->dir).text);
        return 0;
    }
    if (q.source == NULL) {
        reportf(reporter, "Volume %u has no replica on %s: `dfs volume ls` shows where it is.", m->volume_id,
                m->from.node != NULL ? name_of(m->from.node, m->from.dir).text : "any server");
        return DFS_ENOTFOUND;
    }
    return say_progress(&q) ? DFS_EAGAIN : check_and_start(&q, mode);
}
