/* Plans the moves that even out the fullness of servers. */
#include "master/repair/balance.h"

#include "master/repair/choice.h"

/* Two servers are balanced when the emptier one is at least this share as full as the other. */
#define EVEN_SHARE 0.9
/* Volumes of the source among which one move is chosen; volumes and servers that one plan looks at. */
#define VOLUMES_SEEN 64u
#define LOOKS_MAX 40000u

struct planning {
    struct repair *repair;
    struct balance_plan *plan;
    uint32_t looks;
    uint8_t disk_type; /* each type is balanced separately */
};

static bool is_planned(const struct balance_plan *p, uint32_t volume_id)
{
    for (uint32_t i = 0; i < p->count; i++)
        if (p->moves[i].volume_id == volume_id)
            return true;
    return false;
}

static bool may_move(const struct planning *p, const struct balance_move *m)
{
    struct condition v;
    struct choice choice = {.volume = &v, .work_item = &(struct work_item){0}};
    struct placement before, after;

    if (is_planned(p->plan, m->volume_id) || !planner_look(p->repair, m->volume_id, &v) || v.traits != 0 || v.legacy ||
        m->bytes > v.bytes || condition_replica_at(&v, m->to) != NULL || !choice_allows(&choice, m->to->repair_node))
        return false;
    before = after = choice_keep(&choice);
    for (uint32_t i = 0; i < after.count; i++)
        if (after.nodes[i] == m->from)
            after.nodes[i] = m->to;
    after = placement_best(v.rp, after.nodes, after.count, after.count);
    return !placement_safer(&before, &after);
}

/* The largest volume that leaves the target clearly emptier than the source was. */
static bool plan_between(struct planning *p, struct repair_node *from, struct repair_node *to)
{
    uint8_t type = p->disk_type;
    double most_bytes = (repair_node_fullness(from, type) - repair_node_fullness(to, type)) * repair_node_capacity(to, type) * 0.75;
    const struct data_node *n = from->node;
    struct balance_move best = {0};

    for (uint32_t i = 0; i < n->volume_count && (i < VOLUMES_SEEN || best.bytes == 0) && p->looks < LOOKS_MAX; i++, p->looks++) {
        struct topo_volume *v = n->volumes[from->trial_cursor++ % n->volume_count];
        const struct replica *copy = topo_volume_replica(v, n);
        struct balance_move m = {v->id, copy->size_bytes, from->node, to->node};

        if (copy->disk_type == type && copy->file_count > 0 && m.bytes > best.bytes && (double)m.bytes <= most_bytes &&
            repair_node_has_room(to, type, m.bytes) && may_move(p, &m))
            best = m;
    }
    if (best.bytes == 0)
        return false;
    promises_add(&from->trial, type, -(int64_t)best.bytes, 0);
    promises_add(&to->trial, type, (int64_t)best.bytes, 1);
    p->plan->moves[p->plan->count++] = best;
    return true;
}

static bool takes_part(const struct repair_node *d)
{
    return repair_node_is_open(d) && controller_sees_live(d->node);
}

static bool plan_from(struct planning *p, uint32_t source, bool (*near)(const struct data_node *a, const struct data_node *b))
{
    struct repair_node **all = p->repair->repair_nodes.all, *from = all[source];

    for (uint32_t i = 0; i < source && p->looks < LOOKS_MAX; i++, p->looks++) {
        if (!takes_part(all[i]))
            continue;
        if (repair_node_fullness(all[i], p->disk_type) >= EVEN_SHARE * repair_node_fullness(from, p->disk_type))
            break;
        if (near(from->node, all[i]->node) && repair_node_has_room(all[i], p->disk_type, 0) && plan_between(p, from, all[i]))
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
    for (uint32_t i = ds->count; i-- > 0;)
        if (takes_part(ds->all[i]) && (plan_from(p, i, placement_same_rack) || plan_from(p, i, placement_same_data_center)))
            return true;
    return false;
}

/* A balance is often requested just after a server was added, before any round has seen it. */
static const struct data_node *find_newcomer(struct repair *r)
{
    const struct data_node *found = NULL;

    TOPOLOGY_FOREACH_NODE(n, &r->master->topology)
        if (repair_nodes_of(&r->repair_nodes, n) != NULL && n->keeps_sets && data_node_takes_data(n) && !takes_part(n->repair_node))
            found = n;
    return found;
}

void balance_plan(struct repair *r, struct balance_plan *out)
{
    struct planning p = {.repair = r, .plan = out};

    out->count = 0;
    out->unready = find_newcomer(r);
    for (; p.disk_type <= r->master->topology.disk_types.last; p.disk_type++)
        while (out->count < BALANCE_MOVES_MAX && plan_one(&p))
            continue;
    out->cut_short = out->count == BALANCE_MOVES_MAX || p.looks >= LOOKS_MAX;
    repair_nodes_end_trial(&r->repair_nodes);
    repair_nodes_sort(&r->repair_nodes, DISK_TYPE_ANY);
}

void balance_describe(const struct balance_plan *p, const struct reporter *s)
{
    uint64_t bytes = 0;

    for (const struct balance_move *m = p->moves; m < p->moves + p->count; m++) {
        reportf(s, "Volume %u (%s) from %s (has %s, %s free) to %s (has %s, %s free).", m->volume_id, phrase_bytes(m->bytes).text,
                m->from->url, phrase_bytes(m->from->stored_bytes).text, phrase_bytes(m->from->disk_free_bytes).text, m->to->url,
                phrase_bytes(m->to->stored_bytes).text, phrase_bytes(m->to->disk_free_bytes).text);
        bytes += m->bytes;
    }
    if (p->count > 0)
        reportf(s, "%s, %s%s.", phrase_count(p->count, "move", "moves").text, phrase_bytes(bytes).text,
                p->cut_short ? "; more are planned when these are done" : "");
    else if (p->cut_short)
        reportf(s, "Nothing can be moved off the fullest servers; the others were not examined.");
    else if (p->unready == NULL)
        reportf(s, "Nothing to move: the servers are as even as their volumes allow.");
    if (p->unready != NULL)
        reportf(s, "%s has not reported all its volumes yet, and was skipped: ask again in a moment.", p->unready->url);
}

void balance_apply(struct repair *r, const struct balance_plan *p)
{
    for (const struct balance_move *m = p->moves; m < p->moves + p->count; m++) {
        struct work_item *c = planner_touch(r, m->volume_id);

        if (c != NULL) {
            c->from = m->from;
            c->to = m->to;
            c->asked = NULL;
        }
    }
    r->balance = (struct balance){.on = p->count > 0, .more = p->cut_short, .fresh = true, .backfilled_bytes = r->backfilled_bytes};
}

void balance_cancel(struct repair *r)
{
    r->balance.on = false;
    planner_wake(r);
}

void balance_go_on(struct repair *r)
{
    struct balance_plan plan;

    if (!r->balance.on || r->balance.fresh || r->repair_stats.balance_moves > 0 || r->repair_stats.with[TRAIT_CHANGING] > 0) {
        r->balance.fresh = false;
        return;
    }
    r->balance.on = false;
    if (r->balance.more && r->backfilled_bytes > r->balance.backfilled_bytes) {
        balance_plan(r, &plan);
        balance_apply(r, &plan);
    }
}
