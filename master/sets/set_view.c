/* Builds the view of one volume from the committed set, the topology and the servers' reports. */
#include "master/sets/set_view.h"

#include "master/raft/fsm_origin.h"
#include "master/sets/lost_writes.h"
#include "master/sets/member_history.h"
#include "master/sets/soft_state.h"
#include "master/topology/volume_layout.h"
#include "needle/check.h"

/* The target of the move that the server has reported; 0 = none. */
static uint32_t move_target(const struct replica_note *note)
{
    const struct session *a = note->session;
    bool known = note->report.move_state != DFS_PB__MOVE_STATE__MOVE_STATE_NONE && note->report.move_dir < a->location_count;

    return known ? a->locations[note->report.move_dir] : 0;
}

/* Whether the set names the target of a move already.  The server reports the source until it has learned of that. */
static bool has_followed_move(const struct set_view *s, const struct replica_note *note)
{
    return note != NULL && replica_report_says_switched(&note->report) && set_record_role(&s->set, move_target(note)) == ROLE_FULL;
}

/* Whether the source of a switched move is no member, so that the set will never follow.  The server reports the switch for as
 * long as the target has its mark, which outlasts a crash.  That target is a stale replica like any other. */
static bool is_void_move(const struct set_view *s, const struct replica_report *r)
{
    return replica_report_says_switched(r) && set_record_role(&s->set, r->move_from) != ROLE_FULL;
}

/* The location of the server's replica; 0 = not known. */
static uint32_t location_of(const struct set_view *s, const struct session *a, const struct replica_note *note,
                            const struct replica *r)
{
    if (a == NULL || a->location_count == 0)
        return 0;
    if (has_followed_move(s, note))
        return move_target(note);
    if (r != NULL && r->located && (note == NULL || replica_report_says_gone(&note->report)))
        return a->locations[r->disk_id < a->location_count ? r->disk_id : 0];
    if (note != NULL)
        return a->locations[note->dir < a->location_count ? note->dir : 0];
    return a->location_count == 1 ? a->locations[0] : 0;
}

static void add_move(const struct set_view *s, struct replica_view *c, const struct replica_note *note)
{
    bool requested = note->move_order == DFS_PB__ORDER_KIND__ORDER_MOVE;

    c->move_order = note->move_order;
    if (requested && !replica_report_says_switched(c->report))
        c->move_to = note->move_to;
    else if (!has_followed_move(s, note) && !is_void_move(s, c->report))
        c->move_to = move_target(note);
    if (c->move_to != 0)
        c->move = !requested && c->report->move_state == DFS_PB__MOVE_STATE__MOVE_STATE_FAILED ? MOVE_FAILED : MOVE_RUNNING;
}

static void add_reports(struct set_view *s, struct replica_view *c, const struct session *a)
{
    const struct replica_note *note = soft_state_find(a, s->set.volume_id);
    const struct replica *r = s->volume != NULL ? topo_volume_replica(s->volume, a->node) : NULL;
    uint32_t location = location_of(s, a, note, r);

    c->node = a->node;
    while (c->dir + 1 < a->location_count && a->locations[c->dir] != c->location)
        c->dir++;
    c->exclusion = session_exclusion_at(a, c->location);
    c->timed_out_ms = a->timed_out_ms;
    c->attends = a->node->attends;
    c->settled = a->controller->ticked_ms > a->node->up_ms + (a->controller->self->options.pulse_s + 1) * 1000ull;
    if (location != c->location && location != 0 && (r != NULL || note == NULL || !replica_report_says_gone(&note->report))) {
        c->elsewhere = true;
        return;
    }
    c->replica = r;
    c->missing &= r == NULL;
    c->brought = c->legacy && r != NULL && r->came_late;
    if (note == NULL)
        return;
    c->report = &note->report;
    c->reported = true;
    c->retiring = note->retiring;
    c->brought = note->brought;
    c->loss_order = note->loss_order;
    c->lacks_writes = note->report.lacks_writes && note->loss_order == DFS_PB__ORDER_KIND__ORDER_NONE;
    c->out_deferred = note->out_deferred;
    c->returned = member_history_was_stopped(a->controller, s->set.volume_id, c->location);
    add_move(s, c, note);
    s->unverified &= !(note->known_good && c->role == ROLE_FULL);
}

static void add_replica(struct controller *k, struct set_view *s, uint32_t location, enum replica_role role)
{
    static const struct replica_report no_report;
    const struct location_note *p = soft_state_location(k, location);
    unsigned state = soft_state_location_state(k, location);
    struct replica_view *c = &s->replicas[s->count++];

    *c = (struct replica_view){
        .location = location,
        .role = role,
        .url = k->fsm->locations[location - 1].server,
        .report = &no_report,
        .heard = state & LOCATION_HEARD,
        .legacy = state & LOCATION_LEGACY,
        .missing = state & LOCATION_NAMED_ALL,
        .dir_gone = state & LOCATION_GONE,
        .dir_may_return = state & LOCATION_MAY_RETURN,
        .draining = state & LOCATION_OUT_OF_USE,
        .disk_draining = fsm_location_disk_drains(&k->fsm->locations[location - 1]),
        .fenced = state & LOCATION_FENCED,
        .stopped = state & LOCATION_STOPPED,
        .in_doubt = state & LOCATION_IN_DOUBT,
    };
    if (!c->heard)
        c->away_ms = p->state & LOCATION_HEARD ? loop_now_ms(k->loop) : p->away_ms;
    if (p->owner != NULL)
        add_reports(s, c, p->owner);
}

const struct replica_view *set_view_replica(const struct set_view *s, uint32_t location)
{
    FOREACH_REPLICA (c, s)
        if (c->location == location)
            return c;
    return NULL;
}

bool set_view_has_expired(const struct set_view *s)
{
    FOREACH_REPLICA (c, s)
        if (c->role == ROLE_FULL &&
            !(c->heard && c->missing && c->reported && c->report->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY))
            return false;
    return s->expires && s->volume == NULL;
}

static void add_if_outside(struct controller *k, struct set_view *s, uint32_t location)
{
    if (location == 0)
        s->partial = true;
    else if (set_view_replica(s, location) == NULL && s->count < VIEW_REPLICAS_MAX)
        add_replica(k, s, location, ROLE_OUTSIDE);
}

/* Whether the server is lost or excluded, and has reported no set for the volume. */
static bool is_absent_without_set(struct controller *k, const struct session *a, uint32_t volume_id)
{
    if (a == NULL || !a->node->keeps_sets || a->location_count == 0)
        return false;
    const struct replica_note *note = soft_state_find(a, volume_id);

    return (note == NULL || note->report.generation == 0) &&
           (a->exclusion > EXCLUSION_TENTATIVE || (soft_state_location_state(k, a->locations[0]) & LOCATION_FENCED));
}

/* The writes to a new volume wait for its first set.  If puts can do without the absent servers, that set only expects them.
 * A silent one would be down only after three heartbeats, and an excluded one never. */
static bool begins_without_absent(struct controller *k, const struct set_view *s)
{
    uint32_t present = 0;

    if (s->set.generation != 0 || s->volume == NULL)
        return false;
    for (const struct replica *r = s->volume->replicas; r < s->volume->replicas + s->volume->replica_count; r++) {
        if (r->file_count != 0 || !r->node->keeps_sets)
            return false;
        present += !is_absent_without_set(k, r->node->session, s->set.volume_id);
    }
    return present >= min_replicas_required(k->fsm->min_replicas, replica_placement_copies(s->volume->layout->placement));
}

static void add_those_outside(struct controller *k, struct set_view *s)
{
    uint32_t id = s->set.volume_id;
    bool omits_absent = begins_without_absent(k, s);

    for (uint32_t i = 0; s->volume != NULL && i < s->volume->replica_count; i++) {
        const struct replica *r = &s->volume->replicas[i];
        const struct session *a = r->node->session;
        uint32_t location = location_of(s, a, a != NULL ? soft_state_find(a, id) : NULL, r);

        if (location != 0 || !omits_absent || !is_absent_without_set(k, a, id)) /* it may never say which directory it chose */
            add_if_outside(k, s, location);
    }
    for (const struct replica_note *c = soft_state_first(k, id); c != NULL; c = c->next)
        if (!replica_report_says_gone(&c->report) && rejected_replicas_find(&c->session->node->rejected, id) == NULL)
            add_if_outside(k, s, location_of(s, c->session, c, NULL));
    if (!omits_absent)
        return;
    for (struct replica_view *c = s->replicas; c < s->replicas + s->count; c++)
        c->is_omitted = c->node != NULL && is_absent_without_set(k, c->node->session, id);
}

/* The volume's properties come from its full members; without a set, from any replica. */
static bool is_described(const struct set_view *s)
{
    FOREACH_REPLICA (c, s)
        if (c->role == ROLE_FULL && c->replica != NULL && !(s->set.flags & SET_IS_DELETED))
            return true;
    return s->count == 0;
}

static void describe(struct set_view *s)
{
    const struct volume_layout *l = s->volume->layout;

    s->collection = fsm_collection_hash(l->collection);
    s->replication = replica_placement_to_byte(l->placement);
    s->expires = ttl_to_u32(l->ttl) != 0;
}

/* Another volume has the same id, so none of its replicas may be backfilled, quarantined or dropped for this set. */
static void disown(struct set_view *s)
{
    s->volume = NULL;
    for (struct replica_view *c = s->replicas; c < s->replicas + s->count; c++) {
        c->heard &= c->replica == NULL;
        c->replica = NULL;
    }
}

/* A peer that is up repairs a restored replica: a full member through the comparison, an expected one through its backfill. */
static void mark_restored(struct controller *k, struct set_view *s)
{
    bool full_away = false, other_away = false, other_here = false;

    FOREACH_REPLICA (c, s) {
        bool here = c->heard && c->replica != NULL;

        if (c->role == ROLE_OUTSIDE || (c->role == ROLE_FULL && member_history_regressed(k, s->set.volume_id, c)))
            continue;
        if (c->role == ROLE_FULL && here)
            return;
        full_away |= c->role == ROLE_FULL;
        other_away |= c->role == ROLE_EXPECTED && !here;
        other_here |= here;
    }
    for (struct replica_view *c = s->replicas; c < s->replicas + s->count; c++)
        c->restored =
            (full_away || (other_away && !other_here)) && c->role == ROLE_FULL && member_history_regressed(k, s->set.volume_id, c);
}

static void mark_outranked_losses(struct set_view *s)
{
    for (struct replica_view *c = s->replicas; c < s->replicas + s->count; c++)
        if (c->role == ROLE_FULL && c->lacks_writes)
            c->restored |= lost_writes_holder(s) != NULL;
}

/* `known` is a shard set that has been found decodable. */
static bool lacks_shards(struct controller *k, uint32_t volume_id, uint64_t id, uint64_t known)
{
    struct shard_set_view v;

    if (id == 0 || id == known)
        return false;
    shard_set_view_get(k, volume_id, id, &v);
    return !shard_set_view_is_decodable(&v);
}

static bool is_undecodable(struct controller *k, const struct set_view *s)
{
    uint64_t current = set_coding_find(&s->set.coding, SHARD_SET_CURRENT);

    if (lacks_shards(k, s->set.volume_id, current, 0))
        return true;
    FOREACH_REPLICA (c, s)
        for (uint32_t i = 0; c->role == ROLE_FULL && i < ARRAY_LEN(c->report->uses); i++)
            if (lacks_shards(k, s->set.volume_id, c->report->uses[i], current))
                return true;
    return false;
}

bool set_view_get(struct controller *k, uint32_t volume_id, struct set_view *out)
{
    const struct volume_note *note = id_table_find(&k->volumes, volume_id);
    bool found = fsm_sets_find(&k->fsm->sets, volume_id, &out->set);

    out->volume = topology_find(k->topology, volume_id);
    out->collection = out->set.collection;
    out->replication = out->set.replication;
    out->expires = out->set.flags & SET_EXPIRES;
    out->changing = note != NULL && note->changing;
    out->being_made = fsm_plan(k->fsm, volume_id) != NULL;
    out->partial = false;
    out->unverified = !(out->set.flags & SET_IS_UNMANAGED) && set_coding_replicas(&out->set.coding, out->replication) > 1;
    out->awaits_restore = out->set.count == 1 && fsm_location_is_backup(&k->fsm->locations[out->set.members[0].location - 1]);
    out->count = 0;
    for (uint32_t i = 0; i < out->set.count; i++) {
        add_replica(k, out, out->set.members[i].location, out->set.members[i].role);
        out->replicas[i].leaving = out->set.members[i].leaving;
    }
    if (out->volume != NULL && (is_described(out) || (out->awaits_restore && !(out->set.flags & SET_IS_DELETED)))) {
        describe(out);
        add_those_outside(k, out);
    } else if (out->volume == NULL || fsm_collection_hash(out->volume->layout->collection) == out->collection) {
        add_those_outside(k, out);
    } else {
        disown(out);
    }
    out->wanted = set_coding_replicas(&out->set.coding, out->replication);
    out->required = min_replicas_required(k->fsm->min_replicas, out->wanted);
    out->is_restored_alone =
        cluster_is_restored(k->fsm) && out->required == 1 && k->topology->nodes_up + k->topology->nodes_away == 1;
    out->log_may_lack_sets = k->fsm->may_lack_sets;
    if (!(out->set.flags & SET_IS_UNMANAGED)) {
        mark_restored(k, out);
        mark_outranked_losses(out);
    }
    out->undecodable = is_undecodable(k, out);
    return found && !(out->set.flags & SET_IS_DELETED);
}
