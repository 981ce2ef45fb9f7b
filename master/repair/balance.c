/* Plans the moves that even out the fullness of servers and of their disks. */
#include "master/repair/balance.h"

#include <math.h>

#include "master/repair/choice.h"
#include "master/repair/claims.h"
#include "master/repair/conversion.h"
#include "master/repair/disk_drain.h"
#include "master/repair/pins.h"
#include "master/topology/disk_report.h"

/* Volumes of the source among which one move is chosen; volumes and servers that one plan looks at. */
#define VOLUMES_SEEN 64u
#define LOOKS_MAX 40000u

struct planning {
    struct repair *repair;
    struct balance_plan *plan;
    uint32_t looks;
    uint8_t disk_type; /* each type is balanced separately */
    bool is_automatic;
    bool crosses_mean; /* replicas move only from above the mean fullness to below it, so that none moves twice */
};

static bool is_planned(const struct balance_plan *p, uint32_t volume_id)
{
    for (uint32_t i = 0; i < p->count; i++)
        if (p->moves[i].volume_id == volume_id)
            return true;
    return false;
}

static struct room_claim claim_of(const struct planning *p, uint64_t bytes)
{
    return claims_for(p->repair, COPY_TO_MOVE, bytes);
}

static bool may_move(const struct planning *p, const struct balance_move *m)
{
    struct condition condition;
    struct choice choice = {.volume = &condition, .work_item = &(struct work_item){0}};
    uint8_t type = p->disk_type;

    if (is_planned(p->plan, m->volume_id)) {
        p->plan->may_continue = true;
        return false;
    }
    if (pins_have(p->repair, m->volume_id) || !planner_look(p->repair, m->volume_id, &condition) || condition.traits != 0 ||
        condition.legacy || m->bytes > condition.file_bytes ||
        (conversion_disk_type(p->repair, &condition, &type) && type != p->disk_type))
        return false;
    return m->from == m->to || (condition_replica_at(&condition, m->to) == NULL && choice_allows(&choice, m->to->repair_node) &&
                                choice_move_is_safe(&condition, m->from, m->to));
}

/* `share` is the target's fullness divided by the source's. */
static void add_move(struct planning *p, const struct balance_move *m, double share)
{
    struct promise *from = &m->from->repair_node->dirs[m->from_dir].trial, *to = &m->to->repair_node->dirs[m->to_dir].trial;

    from->bytes -= (int64_t)m->bytes;
    to->bytes += (int64_t)m->bytes;
    to->slots++;
    p->plan->moves[p->plan->count++] = *m;
    p->plan->bytes += m->bytes;
    p->plan->least_share = fmin(p->plan->least_share, share);
}

/* ---- between servers ---- */

/* The largest volume that leaves the target clearly emptier than the source was. */
static bool plan_between(struct planning *p, struct repair_node *from, struct repair_node *to)
{
    uint8_t type = p->disk_type;
    double most_bytes =
        (repair_node_fullness(from, type) - repair_node_fullness(to, type)) * repair_node_capacity(to, type) * BALANCE_STEP_SHARE;
    const struct data_node *n = from->node;
    struct balance_move best = {0};

    for (uint32_t i = 0; i < n->volume_count && (i < VOLUMES_SEEN || best.bytes == 0) && p->looks < LOOKS_MAX; i++, p->looks++) {
        struct topo_volume *v = n->volumes[from->trial_cursor++ % n->volume_count];
        const struct replica *copy = topo_volume_replica(v, n);
        struct balance_move m = {v->id, replica_weight(copy), from->node, to->node, copy->disk_id, DIR_NONE};

        if (copy->disk_type == type && copy->file_count > 0 && m.bytes > best.bytes && (double)m.bytes <= most_bytes &&
            m.from_dir < n->uuid_count && repair_node_has_room(to, type, claim_of(p, m.bytes)) && may_move(p, &m))
            best = m;
    }
    if (best.bytes == 0)
        return false;
    best.to_dir = repair_node_other_dir(to, DIR_NONE, type, claim_of(p, best.bytes));
    if (best.to_dir == DIR_NONE)
        return false;
    add_move(p, &best, repair_node_fullness(to, type) / repair_node_fullness(from, type));
    promises_add(&from->trial, type, -(int64_t)best.bytes, 0);
    promises_add(&to->trial, type, (int64_t)best.bytes, 1);
    return true;
}

static bool takes_part(const struct repair_node *node)
{
    return repair_node_is_open(node) && controller_sees_live(node->node);
}

/* A backfilling replica takes part in every write, so a faulty target would slow the clients down. */
static bool may_be_target(const struct planning *p, const struct repair_node *node)
{
    if (p->is_automatic && (node->node->is_slow || choice_has_failed_lately(p->repair, node)))
        return false;
    return repair_node_has_room(node, p->disk_type, claim_of(p, 0));
}

static bool plan_from(struct planning *p, uint32_t source, bool (*near)(const struct data_node *a, const struct data_node *b))
{
    struct repair_node **all = p->repair->repair_nodes.all, *from = all[source];

    for (uint32_t i = 0; i < source && p->looks < LOOKS_MAX; i++, p->looks++) {
        if (!takes_part(all[i]))
            continue;
        if (repair_node_fullness(all[i], p->disk_type) >= BALANCE_EVEN_SHARE * repair_node_fullness(from, p->disk_type))
            break;
        if (!near(from->node, all[i]->node))
            continue;
        if (p->crosses_mean && repair_node_fullness(all[i], p->disk_type) >= from->balance.mean_fullness)
            break;
        if (may_be_target(p, all[i]) && plan_between(p, from, all[i]))
            return true;
    }
    return false;
}

/* Moves from the fullest possible server; within its rack first, which every placement allows. */
static bool plan_one(struct planning *p)
{
    struct repair_nodes *ds = &p->repair->repair_nodes;

    repair_nodes_sort(ds, p->disk_type);
    p->looks += ds->count / 2;
    for (uint32_t i = ds->count; i-- > 0;) {
        struct repair_node *node = ds->all[i];

        if (!takes_part(node) || node->balance.is_exhausted ||
            (p->crosses_mean && repair_node_fullness(node, p->disk_type) <= node->balance.mean_fullness))
            continue;
        if (plan_from(p, i, placement_same_rack) || plan_from(p, i, placement_same_data_center))
            return true;
        node->balance.is_exhausted = true;
    }
    return false;
}

/* Sets the mean of all servers in the data center of `of`. */
static void compute_mean(const struct planning *p, const struct data_node *of)
{
    const struct repair_nodes *ds = &p->repair->repair_nodes;
    double bytes = 0, capacity_bytes = 0;

    for (uint32_t i = 0; i < ds->count; i++) {
        if (!takes_part(ds->all[i]) || !placement_same_data_center(ds->all[i]->node, of))
            continue;
        double own_bytes = repair_node_capacity(ds->all[i], p->disk_type);

        capacity_bytes += own_bytes;
        bytes += own_bytes * repair_node_fullness(ds->all[i], p->disk_type);
    }
    for (uint32_t i = 0; i < ds->count; i++)
        if (takes_part(ds->all[i]) && placement_same_data_center(ds->all[i]->node, of))
            ds->all[i]->balance.mean_fullness = fmax(0, bytes / capacity_bytes);
}

/* Returns whether it has added a move. */
static bool plan_servers(struct planning *p, bool crosses_mean)
{
    const struct repair_nodes *ds = &p->repair->repair_nodes;
    uint32_t before = p->plan->count;

    p->crosses_mean = crosses_mean;
    for (uint32_t i = 0; i < ds->count; i++) {
        ds->all[i]->balance.mean_fullness = -1;
        ds->all[i]->balance.is_exhausted = false;
    }
    for (uint32_t i = 0; crosses_mean && i < ds->count; i++)
        if (takes_part(ds->all[i]) && ds->all[i]->balance.mean_fullness < 0)
            compute_mean(p, ds->all[i]->node);
    while (p->plan->count < BALANCE_MOVES_MAX && plan_one(p))
        continue;
    return p->plan->count > before;
}

/* ---- between the disks of a server ---- */

/* Directories that share their free space have the same values. */
struct disk_fill {
    double fullness, capacity_bytes; /* 0: the directory takes no part */
};

static struct disk_fill fill_of(const struct planning *p, const struct repair_node *node, uint32_t dir)
{
    const struct data_node *n = node->node;
    const struct disk_report *disk = data_node_disk(n, dir);
    double stored = 0, planned = 0, capacity;

    if (disk == NULL || (disk->state != DISK_REPORT_OK && disk->state != DISK_REPORT_FULL) || disk->disk_type != p->disk_type ||
        n->uuids[dir].draining)
        return (struct disk_fill){0};
    for (uint32_t i = 0; i < n->uuid_count; i++) {
        if (data_node_same_space(n, i, dir)) {
            stored += (double)n->uuids[i].weight_bytes;
            planned += (double)node->dirs[i].trial.bytes;
        }
    }
    capacity = stored + (double)disk->free_bytes + (double)disk->trash_bytes + (double)disk->quarantine_bytes + 1;
    capacity += (double)disk->garbage_bytes;
    return (struct disk_fill){(stored + planned) / capacity, capacity};
}

/* Fills in the server's directories, and returns the emptiest one with room; DIR_NONE if no other is clearly fuller. */
static uint32_t find_emptiest(const struct planning *p, const struct repair_node *node, struct disk_fill *fills)
{
    uint32_t best = DIR_NONE;
    double most = 0;

    for (uint32_t i = 0; i < node->node->uuid_count; i++) {
        fills[i] = fill_of(p, node, i);
        most = fills[i].fullness > most ? fills[i].fullness : most;
        if (fills[i].capacity_bytes > 0 && (best == DIR_NONE || fills[i].fullness < fills[best].fullness) &&
            repair_node_dir_has_room(node, i, claim_of(p, 0)))
            best = i;
    }
    return best != DIR_NONE && fills[best].fullness < BALANCE_EVEN_SHARE * most ? best : DIR_NONE;
}

/* The largest volume of the fullest disk that leaves the target clearly emptier than that disk was. */
static bool plan_within(struct planning *p, struct repair_node *node)
{
    struct data_node *n = node->node;
    struct disk_fill fills[DATA_NODE_UUIDS_MAX];
    uint32_t to = find_emptiest(p, node, fills);
    struct balance_move best = {0};
    double best_fullness = 0;

    for (uint32_t i = 0; to != DIR_NONE && i < n->volume_count && (i < VOLUMES_SEEN || best.bytes == 0) && p->looks < LOOKS_MAX;
         i++, p->looks++) {
        struct topo_volume *v = n->volumes[node->trial_cursor++ % n->volume_count];
        const struct replica *copy = topo_volume_replica(v, n);
        struct balance_move m = {v->id, replica_weight(copy), n, n, copy->disk_id, to};
        double fullness = m.from_dir < n->uuid_count ? fills[m.from_dir].fullness : 0;

        if (fills[to].fullness >= BALANCE_EVEN_SHARE * fullness || copy->file_count == 0 || fullness < best_fullness ||
            (fullness <= best_fullness && m.bytes <= best.bytes) ||
            (double)m.bytes > (fullness - fills[to].fullness) * fills[to].capacity_bytes * BALANCE_STEP_SHARE ||
            !repair_node_dir_has_room(node, to, claim_of(p, replica_disk_bytes(copy))) || !may_move(p, &m))
            continue;
        best = m;
        best_fullness = fullness;
    }
    if (best.bytes > 0)
        add_move(p, &best, fills[to].fullness / best_fullness);
    return best.bytes > 0;
}

/* The plan so far has given each incoming replica a directory, so it counts here. */
static void plan_disks(struct planning *p)
{
    const struct repair_nodes *ds = &p->repair->repair_nodes;

    for (uint32_t i = 0; i < ds->count; i++)
        while (repair_node_is_open(ds->all[i]) && ds->all[i]->node->disk_count > 1 && p->plan->count < BALANCE_MOVES_MAX &&
               plan_within(p, ds->all[i]))
            continue;
}

/* ---- the plan ---- */

/* A balance is often requested just after a server was added, before any round has seen it. */
const struct data_node *balance_find_newcomer(struct repair *r)
{
    const struct data_node *found = NULL;

    TOPOLOGY_FOREACH_NODE(n, r->deps.topology)
        if (repair_nodes_of(&r->repair_nodes, n) != NULL && n->keeps_sets && data_node_takes_data(n) &&
            !takes_part(n->repair_node))
            found = n;
    return found;
}

/* A disk whose drain was cancelled has no room until the next round and its server's next heartbeat. */
static const struct data_node *find_returning_disk(struct repair *r)
{
    TOPOLOGY_FOREACH_NODE (n, r->deps.topology) {
        for (uint32_t i = 0; i < n->uuid_count && data_node_takes_data(n); i++) {
            const struct disk_report *disk = data_node_disk(n, i);
            bool seems_draining = n->uuids[i].draining || (disk != NULL && disk->draining);
            const struct fsm_location *location = seems_draining ? disk_drain_location(r, n, i) : NULL;

            if (location != NULL && !fsm_location_disk_drains(location))
                return n;
        }
    }
    return NULL;
}

void balance_plan(struct repair *r, bool is_automatic, struct balance_plan *out)
{
    struct planning p = {.repair = r, .plan = out, .is_automatic = is_automatic}, disks = p, rest = p;

    *out = (struct balance_plan){.least_share = 1, .unready = balance_find_newcomer(r)};
    out->returning = find_returning_disk(r);
    for (; p.disk_type <= r->deps.topology->disk_types.last; p.disk_type++) {
        rest.disk_type = p.disk_type;
        if (!plan_servers(&p, true)) /* the placement may keep servers from the mean, as in racks of different sizes */
            plan_servers(&rest, false);
    }
    for (; disks.disk_type <= r->deps.topology->disk_types.last; disks.disk_type++)
        plan_disks(&disks);
    out->looks = p.looks + rest.looks + disks.looks;
    out->cut_short = out->count == BALANCE_MOVES_MAX || max_u64(p.looks, max_u64(rest.looks, disks.looks)) >= LOOKS_MAX;
    repair_nodes_end_trial(&r->repair_nodes);
    repair_nodes_sort(&r->repair_nodes, DISK_TYPE_ANY);
}

static void describe_move(const struct balance_move *m, const struct reporter *reporter)
{
    const struct disk_report *from = data_node_disk(m->from, m->from_dir), *to = data_node_disk(m->to, m->to_dir);

    if (m->from == m->to && from != NULL && to != NULL)
        reportf(reporter, "Volume %u (%s) on %s from '%s' (has %s, %s free) to '%s' (has %s, %s free).", m->volume_id,
                phrase_bytes(m->bytes).text, m->from->url, from->path, phrase_bytes(m->from->uuids[m->from_dir].weight_bytes).text,
                phrase_bytes(from->free_bytes).text, to->path, phrase_bytes(m->to->uuids[m->to_dir].weight_bytes).text,
                phrase_bytes(to->free_bytes).text);
    else
        reportf(reporter, "Volume %u (%s) from %s (has %s, %s free) to %s (has %s, %s free).", m->volume_id,
                phrase_bytes(m->bytes).text, m->from->url, phrase_bytes(m->from->stored_bytes).text,
                phrase_bytes(m->from->disk_free_bytes).text, m->to->url, phrase_bytes(m->to->stored_bytes).text,
                phrase_bytes(m->to->disk_free_bytes).text);
}

void balance_describe(const struct balance_plan *p, const struct reporter *reporter)
{
    const char *more = "";

    if (p->cut_short)
        more = "; more are planned when these are done";
    else if (p->may_continue)
        more = "; more may be planned when these are done";
    for (const struct balance_move *m = p->moves; m < p->moves + p->count; m++)
        describe_move(m, reporter);
    if (p->count > 0)
        reportf(reporter, "%s, %s%s.", phrase_count(p->count, "move", "moves").text, phrase_bytes(p->bytes).text, more);
    else if (p->cut_short)
        reportf(reporter, "Nothing can be moved off the fullest servers; the others were not examined.");
    else if (p->unready == NULL && p->returning == NULL)
        reportf(reporter, "Nothing to move: the servers and their disks are as even as their volumes allow.");
    if (p->unready != NULL)
        reportf(reporter, "%s has not reported all its volumes yet, and was skipped: ask again in a moment.", p->unready->url);
    if (p->returning != NULL)
        reportf(reporter, "A disk of %s is just returning from a drain, and was skipped: ask again in a moment.",
                p->returning->url);
}
