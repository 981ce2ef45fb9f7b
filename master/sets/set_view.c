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
    const struct session *session = note->session;
    bool known = note->report.move_state != DFS_PB__MOVE_STATE__MOVE_STATE_NONE && note->report.move_dir < session->location_count;

    return known ? session->locations[note->report.move_dir] : 0;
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
static uint32_t location_of(const struct set_view *s, const struct session *session, const struct replica_note *note,
                            const struct replica *r)
{
    if (session == NULL || session->location_count == 0)
        return 0;
    if (has_followed_move(s, note))
        return move_target(note);
    if (r != NULL && r->located && (note == NULL || replica_report_says_gone(&note->report)))
        return session->locations[r->disk_id < session->location_count ? r->disk_id : 0];
    if (note != NULL)
        return session->locations[note->dir < session->location_count ? note->dir : 0];
    return session->location_count == 1 ? session->locations[0] : 0;
}

static void add_move(const struct set_view *s, struct replica_view *replica, const struct replica_note *note)
{
    bool requested = note->move_order == DFS_PB__ORDER_KIND__ORDER_MOVE;

    replica->move_order = note->move_order;
    if (requested && !replica_report_says_switched(replica->report))
        replica->move_to = note->move_to;
    else if (!has_followed_move(s, note) && !is_void_move(s, replica->report))
        replica->move_to = move_target(note);
    if (replica->move_to != 0)
        replica->move =
            !requested && replica->report->move_state == DFS_PB__MOVE_STATE__MOVE_STATE_FAILED ? MOVE_FAILED : MOVE_RUNNING;
}

static void add_reports(struct set_view *s, struct replica_view *replica, const struct session *session)
{
    const struct replica_note *note = soft_state_find(session, s->set.volume_id);
    const struct replica *r = s->volume != NULL ? topo_volume_replica(s->volume, session->node) : NULL;
    uint32_t location = location_of(s, session, note, r);

    replica->node = session->node;
    while (replica->dir + 1 < session->location_count && session->locations[replica->dir] != replica->location)
        replica->dir++;
    replica->exclusion = session_exclusion_at(session, replica->location);
    replica->timed_out_ms = session->timed_out_ms;
    replica->attends = session->node->attends;
    replica->settled =
        session->controller->ticked_ms > session->node->up_ms + (session->controller->self->options.pulse_s + 1) * 1000ull;
    if (location != replica->location && location != 0 && (r != NULL || note == NULL || !replica_report_says_gone(&note->report))) {
        replica->elsewhere = true;
        return;
    }
    replica->replica = r;
    replica->missing &= r == NULL;
    replica->brought = replica->legacy && r != NULL && r->came_late;
    if (note == NULL)
        return;
    replica->report = &note->report;
    replica->reported = true;
    replica->retiring = note->retiring;
    replica->brought = note->brought;
    replica->loss_order = note->loss_order;
    replica->lacks_writes = note->report.lacks_writes && note->loss_order == DFS_PB__ORDER_KIND__ORDER_NONE;
    replica->out_deferred = note->out_deferred;
    replica->returned = member_history_was_stopped(session->controller, s->set.volume_id, replica->location);
    add_move(s, replica, note);
    s->unverified &= !(note->known_good && replica->role == ROLE_FULL);
}

static void add_replica(struct controller *controller, struct set_view *s, uint32_t location, enum replica_role role)
{
    static const struct replica_report no_report;
    const struct location_note *p = soft_state_location(controller, location);
    unsigned state = soft_state_location_state(controller, location);
    struct replica_view *replica = &s->replicas[s->count++];

    *replica = (struct replica_view){
        .location = location,
        .role = role,
        .url = controller->fsm->locations[location - 1].server,
        .report = &no_report,
        .heard = state & LOCATION_HEARD,
        .legacy = state & LOCATION_LEGACY,
        .missing = state & LOCATION_NAMED_ALL,
        .dir_gone = state & LOCATION_GONE,
        .dir_may_return = state & LOCATION_MAY_RETURN,
        .draining = state & LOCATION_OUT_OF_USE,
        .disk_draining = fsm_location_disk_drains(&controller->fsm->locations[location - 1]),
        .fenced = state & LOCATION_FENCED,
        .stopped = state & LOCATION_STOPPED,
        .in_doubt = state & LOCATION_IN_DOUBT,
        .is_kept = state & LOCATION_IS_KEPT,
    };
    if (!replica->heard)
        replica->away_ms = p->state & LOCATION_HEARD ? loop_now_ms(controller->loop) : p->away_ms;
    if (p->owner != NULL)
        add_reports(s, replica, p->owner);
}

const struct replica_view *set_view_replica(const struct set_view *s, uint32_t location)
{
    FOREACH_REPLICA (replica, s)
        if (replica->location == location)
            return replica;
    return NULL;
}

bool set_view_has_expired(const struct set_view *s)
{
    FOREACH_REPLICA (replica, s)
        if (replica->role == ROLE_FULL && !(replica->heard && replica->missing && replica->reported &&
                                            replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY))
            return false;
    return s->expires && s->volume == NULL;
}

static void add_if_outside(struct controller *controller, struct set_view *s, uint32_t location)
{
    if (location == 0)
        s->partial = true;
    else if (set_view_replica(s, location) == NULL && s->count < VIEW_REPLICAS_MAX)
        add_replica(controller, s, location, ROLE_OUTSIDE);
}

/* Whether the server is lost or excluded, and has reported no set for the volume. */
static bool is_absent_without_set(struct controller *controller, const struct session *session, uint32_t volume_id)
{
    if (session == NULL || !session->node->keeps_sets || session->location_count == 0)
        return false;
    const struct replica_note *note = soft_state_find(session, volume_id);

    return (note == NULL || note->report.generation == 0) &&
           (session->exclusion > EXCLUSION_TENTATIVE ||
            (soft_state_location_state(controller, session->locations[0]) & LOCATION_FENCED));
}

/* The writes to a new volume wait for its first set.  If puts can do without the absent servers, that set only expects them.
 * A silent one would be down only after three heartbeats, and an excluded one never. */
static bool begins_without_absent(struct controller *controller, const struct set_view *s)
{
    uint32_t present = 0;

    if (s->set.generation != 0 || s->volume == NULL)
        return false;
    for (const struct replica *r = s->volume->replicas; r < s->volume->replicas + s->volume->replica_count; r++) {
        if (r->file_count != 0 || !r->node->keeps_sets)
            return false;
        present += !is_absent_without_set(controller, r->node->session, s->set.volume_id);
    }
    return present >= min_replicas_required(controller->fsm->min_replicas, replica_placement_copies(s->volume->layout->placement));
}

static void add_those_outside(struct controller *controller, struct set_view *s)
{
    uint32_t id = s->set.volume_id;
    bool omits_absent = begins_without_absent(controller, s);

    for (uint32_t i = 0; s->volume != NULL && i < s->volume->replica_count; i++) {
        const struct replica *r = &s->volume->replicas[i];
        const struct session *session = r->node->session;
        uint32_t location = location_of(s, session, session != NULL ? soft_state_find(session, id) : NULL, r);

        if (location != 0 || !omits_absent ||
            !is_absent_without_set(controller, session, id)) /* it may never say which directory it chose */
            add_if_outside(controller, s, location);
    }
    for (const struct replica_note *note = soft_state_first(controller, id); note != NULL; note = note->next)
        if (!replica_report_says_gone(&note->report) && rejected_replicas_find(&note->session->node->rejected, id) == NULL)
            add_if_outside(controller, s, location_of(s, note->session, note, NULL));
    if (!omits_absent)
        return;
    for (struct replica_view *replica = s->replicas; replica < s->replicas + s->count; replica++)
        replica->is_omitted = replica->node != NULL && is_absent_without_set(controller, replica->node->session, id);
}

/* The volume's properties come from its full members; without a set, from any replica. */
static bool is_described(const struct set_view *s)
{
    FOREACH_REPLICA (replica, s)
        if (replica->role == ROLE_FULL && replica->replica != NULL && !(s->set.flags & SET_IS_DELETED))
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
    for (struct replica_view *replica = s->replicas; replica < s->replicas + s->count; replica++) {
        replica->heard &= replica->replica == NULL;
        replica->replica = NULL;
    }
}

/* A peer that is up repairs a restored replica: a full member through the comparison, an expected one through its backfill. */
static void mark_restored(struct controller *controller, struct set_view *s)
{
    bool full_away = false, other_away = false, other_here = false;

    FOREACH_REPLICA (replica, s) {
        bool here = replica->heard && replica->replica != NULL;

        if (replica->role == ROLE_OUTSIDE ||
            (replica->role == ROLE_FULL && member_history_regressed(controller, s->set.volume_id, replica)))
            continue;
        if (replica->role == ROLE_FULL && here)
            return;
        full_away |= replica->role == ROLE_FULL;
        other_away |= replica->role == ROLE_EXPECTED && !here;
        other_here |= here;
    }
    for (struct replica_view *view = s->replicas; view < s->replicas + s->count; view++)
        view->restored = (full_away || (other_away && !other_here)) && view->role == ROLE_FULL &&
                         member_history_regressed(controller, s->set.volume_id, view);
}

static void mark_outranked_losses(struct set_view *s)
{
    for (struct replica_view *replica = s->replicas; replica < s->replicas + s->count; replica++)
        if (replica->role == ROLE_FULL && replica->lacks_writes)
            replica->restored |= lost_writes_holder(s) != NULL;
}

/* `known` is a shard set that has been found decodable. */
static bool lacks_shards(struct controller *controller, uint32_t volume_id, uint64_t id, uint64_t known)
{
    struct shard_set_view v;

    if (id == 0 || id == known)
        return false;
    shard_set_view_get(controller, volume_id, id, &v);
    return !shard_set_view_is_decodable(&v);
}

static bool is_undecodable(struct controller *controller, const struct set_view *s)
{
    uint64_t current = set_coding_find(&s->set.coding, SHARD_SET_CURRENT);

    if (lacks_shards(controller, s->set.volume_id, current, 0))
        return true;
    FOREACH_REPLICA (replica, s)
        for (uint32_t i = 0; replica->role == ROLE_FULL && i < ARRAY_LEN(replica->report->uses); i++)
            if (lacks_shards(controller, s->set.volume_id, replica->report->uses[i], current))
                return true;
    return false;
}

bool set_view_get(struct controller *controller, uint32_t volume_id, struct set_view *out)
{
    const struct volume_note *note = id_table_find(&controller->volumes, volume_id);
    bool found = fsm_sets_find(&controller->fsm->sets, volume_id, &out->set);

    out->volume = topology_find(controller->topology, volume_id);
    out->collection = out->set.collection;
    out->replication = out->set.replication;
    out->expires = out->set.flags & SET_EXPIRES;
    out->changing = note != NULL && note->changing;
    out->being_made = fsm_plan(controller->fsm, volume_id) != NULL;
    out->partial = false;
    out->unverified = !(out->set.flags & SET_IS_UNMANAGED) && set_coding_replicas(&out->set.coding, out->replication) > 1;
    out->awaits_restore =
        out->set.count == 1 && fsm_location_is_backup(&controller->fsm->locations[out->set.members[0].location - 1]);
    out->count = 0;
    for (uint32_t i = 0; i < out->set.count; i++) {
        add_replica(controller, out, out->set.members[i].location, out->set.members[i].role);
        out->replicas[i].leaving = out->set.members[i].leaving;
    }
    if (out->volume != NULL && (is_described(out) || (out->awaits_restore && !(out->set.flags & SET_IS_DELETED)))) {
        describe(out);
        add_those_outside(controller, out);
    } else if (out->volume == NULL || fsm_collection_hash(out->volume->layout->collection) == out->collection) {
        add_those_outside(controller, out);
    } else {
        disown(out);
    }
    out->wanted = set_coding_replicas(&out->set.coding, out->replication);
    out->required = min_replicas_required(controller->fsm->min_replicas, out->wanted);
    out->is_restored_alone = cluster_is_restored(controller->fsm) && out->required == 1 &&
                             controller->topology->nodes_up + controller->topology->nodes_away == 1;
    out->log_may_lack_sets = controller->fsm->may_lack_sets;
    if (!(out->set.flags & SET_IS_UNMANAGED)) {
        mark_restored(controller, out);
        mark_outranked_losses(out);
    }
    out->undecodable = is_undecodable(controller, out);
    return found && !(out->set.flags & SET_IS_DELETED);
}
