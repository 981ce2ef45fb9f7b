/* The controller's main loop.  An event only touches the volumes that it affects.  Each is then judged by its current state, not
 * by the event, so no event can be missed, and a new leader starts by touching all volumes. */
#include "master/sets/controller.h"

#include <stdlib.h>

#include "master/base/job.h"
#include "master/base/registration_queue.h"
#include "master/growth/replica_calls.h"
#include "master/sets/changes.h"
#include "master/sets/leader_check.h"
#include "master/sets/links.h"
#include "master/sets/listing.h"
#include "master/sets/member_history.h"
#include "master/sets/node_roles.h"
#include "master/sets/session.h"
#include "master/sets/shard_notes.h"
#include "master/sets/shard_review.h"
#include "master/sets/updates.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/verify.h"
#include "net/sys/log.h"

#define REVIEWS_A_STEP 512u
/* While registrations are queued, most touched volumes are about to be touched again. */
#define REVIEWS_A_BUSY_STEP 64u
#define DROP_AGAIN_MS 10000u
/* With more volumes, verifying all of them after every step would delay the leases. */
#define VERIFIED_VOLUMES_MAX 2000u

/* ---- looking at a volume ---- */

static void relist(struct controller *controller, uint32_t volume_id)
{
    struct topo_volume *v = topology_find(controller->topology, volume_id);

    if (v != NULL)
        topology_relist(controller->topology, v);
}

struct drop {
    struct session *session;
    uint32_t volume_id;
};

static void on_dropped(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *)
{
    struct drop *d = arg;
    struct session *session = d->session;

    session->dropping = false;
    if (status == GRPC_OK) {
        topology_forget(session->controller->topology, session->node, d->volume_id);
        soft_state_resume(session->controller);
    } else {
        session->drop_ms = loop_now_ms(session->controller->loop) + DROP_AGAIN_MS;
        log_warning("cannot delete volume %u of a deleted collection at %s: %.*s", d->volume_id, session->node->url,
                    BYTES_SHOWN(message, 120));
    }
    free(d);
}

/* A legacy server takes no orders.  The volume is deleted by id, because the collection may have new volumes by now. */
static void drop_by_call(struct session *session, uint32_t volume_id)
{
    struct drop *d = !session->dropping && loop_now_ms(session->controller->loop) >= session->drop_ms ? malloc(sizeof *d) : NULL;

    soft_state_defer(session->controller, volume_id);
    if (d == NULL)
        return;
    *d = (struct drop){session, volume_id};
    session->dropping = replica_call_delete(session->node, session->controller->loop, volume_id, on_dropped, d) == 0;
    if (!session->dropping)
        free(d);
}

/* A replica loses its files only with its volume, or while a member that is online keeps its own. */
static void check_order(const struct set_view *s, const struct decision *decision, const struct replica_view *replica)
{
    DfsPb__OrderKind kind = decision->orders[replica - s->replicas];
    bool is_deleted = s->set.flags & SET_IS_DELETED, has_keeper = false;

    FOREACH_REPLICA (o, s)
        has_keeper |= o->role == ROLE_FULL && o->heard && o->replica != NULL &&
                      decision->orders[o - s->replicas] != DFS_PB__ORDER_KIND__ORDER_GIVE_UP;
    if (kind == DFS_PB__ORDER_KIND__ORDER_DROP)
        CHECK(is_deleted && (s->set.flags & SET_IS_DROPPED) && replica->role != ROLE_OUTSIDE);
    if (kind == DFS_PB__ORDER_KIND__ORDER_QUARANTINE)
        CHECK(is_deleted ||
              (has_keeper && replica->role == ROLE_OUTSIDE && replica->retiring && !(s->set.flags & SET_IS_UNCONFIRMED)));
    if (kind == DFS_PB__ORDER_KIND__ORDER_GIVE_UP)
        CHECK(has_keeper && !(s->set.flags & SET_IS_UNCONFIRMED));
}

static void give_order(const struct set_view *s, const struct replica_view *replica, DfsPb__OrderKind kind)
{
    struct replica_note *note = soft_state_find(replica->node->session, s->set.volume_id);

    if (replica->legacy && kind == DFS_PB__ORDER_KIND__ORDER_DROP)
        drop_by_call(replica->node->session, s->set.volume_id);
    if (note == NULL || (replica->elsewhere && kind == DFS_PB__ORDER_KIND__ORDER_NONE))
        return;
    note->retiring &= kind != DFS_PB__ORDER_KIND__ORDER_NONE; /* it is needed after all */
    if (kind != note->move_order) /* the move is no longer possible */
        note->move_order = DFS_PB__ORDER_KIND__ORDER_NONE;
    if (kind == DFS_PB__ORDER_KIND__ORDER_STEP_DOWN)
        session_note_step_down(replica->node->session, s->set.volume_id);
    if (kind == DFS_PB__ORDER_KIND__ORDER_CLOSE_LOSS) /* a peer that follows it first must not outrank this replica */
        note->loss_order = (uint8_t)kind;
    updates_add_order(note, kind, note->report.generation > s->set.generation ? note->report.generation : s->set.generation);
}

static bool has_replica_at(const struct set_view *s, const struct data_node *n)
{
    FOREACH_REPLICA (replica, s)
        if (replica->node == n)
            return true;
    return false;
}

static void tidy_notes(struct controller *controller, const struct set_view *s)
{
    bool plain = s->count == s->wanted && set_record_count(&s->set, ROLE_FULL) == s->wanted;

    for (struct replica_note *note = soft_state_first(controller, s->set.volume_id), *next; note != NULL; note = next) {
        next = note->next;
        note->brought &= !plain;
        if (replica_report_says_gone(&note->report) && note->session->location_count > 0 && !has_replica_at(s, note->session->node))
            soft_state_forget(note);
    }
}

static bool is_being_deleted(const struct controller *controller, const struct set_view *s)
{
    const struct job *j = s->volume != NULL ? job_on_volume(controller->jobs, s->volume) : NULL;

    return j != NULL && j->kind->whole_collection;
}

static void act(struct controller *controller, const struct set_view *s)
{
    struct decision decision;

    rules_judge(s, &decision);
    if (decision.again)
        soft_state_defer(controller, s->set.volume_id);
    if (decision.changes) {
        if (changes_add(controller, s, &decision) != 0)
            soft_state_defer(controller, s->set.volume_id);
        return;
    }
    if (shard_review(controller, s, &decision))
        return;
    FOREACH_REPLICA (replica, s) {
        check_order(s, &decision, replica);
        if (replica->node != NULL)
            give_order(s, replica, decision.orders[replica - s->replicas]);
    }
    tidy_notes(controller, s);
}

static void note_deferred_outs(struct controller *controller, const struct set_view *s)
{
    bool deferred = false;

    FOREACH_REPLICA (replica, s) {
        if (!rules_defer_out(s, replica))
            continue;
        deferred = true;
        member_history_note_stop(controller, s->set.volume_id, replica->location);
    }
    FOREACH_REPLICA (view, s)
        if (view->reported && view->replica != NULL && view->report->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY)
            soft_state_find(view->node->session, s->set.volume_id)->out_deferred = deferred;
}

static void review(struct controller *controller, uint32_t volume_id)
{
    struct set_view s;

    /* Of the leader's soft state, only the server of a backfilling member affects the listing. */
    if (fsm_sets_find(&controller->fsm->sets, volume_id, &s.set) && set_record_count(&s.set, ROLE_BACKFILLING) > 0)
        relist(controller, volume_id);
    set_view_get(controller, volume_id, &s);
    member_history_mark_known_good(&s);
    note_deferred_outs(controller, &s);
    if (is_being_deleted(controller, &s))
        soft_state_defer(controller, volume_id);
    else if (!s.changing)
        act(controller, &s);
    if (controller->watch.touched != NULL)
        controller->watch.touched(controller->watch.arg, volume_id);
}

static void controller_verify(struct controller *controller)
{
    if (controller->fsm->sets.rows.count > VERIFIED_VOLUMES_MAX || controller->volumes.count > VERIFIED_VOLUMES_MAX)
        return;
    CHECK(controller->rules ? controller->leader_epoch != 0 : controller->batch_count + controller->touched.count == 0);
    soft_state_verify(controller);
    shard_notes_verify(controller);
    changes_verify(controller);
}

static void on_work(void *arg)
{
    struct controller *controller = arg;
    uint32_t left = controller->registration_queue->bytes > 0 ? REVIEWS_A_BUSY_STEP : REVIEWS_A_STEP, id;

    for (; left > 0 && controller->batch_count < CHANGES_BATCHES_MAX && (id = soft_state_take_touched(controller)) != 0; left--)
        review(controller, id);
    changes_propose(controller);
    updates_send(controller);
    if (left == 0)
        soft_state_wake(controller);
    if (verify_enabled)
        controller_verify(controller);
}

/* ---- events ---- */

static void on_replicas(void *arg, uint32_t volume_id)
{
    soft_state_touch(arg, volume_id);
}

static void relist_scanned(struct topo_volume *v, void *arg)
{
    topology_relist(arg, v);
}

static void relist_all(struct controller *controller)
{
    controller->min_replicas = controller->fsm->min_replicas;
    for (uint32_t cursor = 0; topology_scan(controller->topology, &cursor, relist_scanned, controller->topology);)
        continue;
}

/* The server's report on its previous replica does not apply to the new one. */
static void begin_backfill(struct session *session, uint32_t volume_id)
{
    struct replica_note *note = soft_state_find(session, volume_id);

    if (note != NULL && replica_report_says_gone(&note->report))
        soft_state_forget(note);
    else if (note != NULL)
        note->retiring = false;
}

static void publish_change(struct controller *controller, const struct set_record *before, const struct set_record *after)
{
    for (const struct set_member *m = after->members; m < after->members + after->count; m++) {
        struct session *session = soft_state_location(controller, m->location)->owner;

        if (session != NULL && m->role == ROLE_BACKFILLING && set_record_role(before, m->location) != ROLE_BACKFILLING)
            begin_backfill(session, after->volume_id);
        if (session != NULL)
            updates_add_set(session, after->volume_id);
    }
    for (const struct replica_note *note = soft_state_first(controller, after->volume_id); note != NULL; note = note->next)
        updates_add_set(note->session, after->volume_id);
}

static void end_leader_epoch(struct controller *controller, const char *why)
{
    controller->rules = false;
    controller->leader_epoch = 0;
    loop_timer_cancel(&controller->tick);
    changes_abandon(controller);
    TOPOLOGY_FOREACH_NODE(n, controller->topology)
        if (n->session != NULL)
            session_reset(n->session, why);
    links_forget(controller);
    shard_notes_clear(controller);
    soft_state_clear(controller);
}

static void on_set(void *arg, const struct set_record *before, const struct set_record *after)
{
    struct controller *controller = arg;

    if (after == NULL) {
        end_leader_epoch(controller, "this master now has a different Raft log");
        relist_all(controller);
        return;
    }
    if (before->generation == 0 || ((before->flags | after->flags) & (SET_WAS_MANAGED | SET_IS_DELETED)))
        relist(controller, after->volume_id);
    if (!controller->rules)
        return;
    soft_state_index(controller, before, after);
    soft_state_touch(controller, after->volume_id);
    publish_change(controller, before, after);
}

/* Creates the server's session, and binds it if the server is up; false if that has to be tried again. */
static bool bind_server(struct controller *controller, struct data_node *n)
{
    if (n->session == NULL && (n->session = malloc(sizeof *n->session)) != NULL)
        *n->session = (struct session){.controller = controller, .node = n};
    return n->session != NULL && (!controller->rules || !n->up || session_bind(n->session));
}

static void bind_all(struct controller *controller)
{
    controller->unbound = false;
    TOPOLOGY_FOREACH_NODE(n, controller->topology)
        if (!bind_server(controller, n))
            controller->unbound = true;
}

void controller_server_changed(struct controller *controller, struct data_node *n)
{
    if (n->session != NULL)
        session_reset(n->session, "this server's heartbeat stream has ended");
    if (controller->leader_epoch != 0 && n->up && !bind_server(controller, n))
        controller->unbound = true;
}

static void activate(struct controller *controller)
{
    static const struct set_record none;
    struct set_record set = {0};

    controller->rules = controller->unbound = true;
    controller->since_ms = controller->ticked_ms = loop_now_ms(controller->loop);
    while (fsm_sets_next(&controller->fsm->sets, set.volume_id, &set)) {
        soft_state_index(controller, &none, &set);
        soft_state_touch(controller, set.volume_id);
    }
    shard_review_all(controller);
    loop_timer_set(&controller->tick, CONTROLLER_TICK_MS);
}

/* The sets that an earlier release has left without SET_MAY_DEGRADE get it now, while their members are still up. */
static void follow_min_replicas(struct controller *controller)
{
    struct set_record set = {0};

    relist_all(controller);
    while (controller->rules && fsm_sets_next(&controller->fsm->sets, set.volume_id, &set))
        soft_state_touch(controller, set.volume_id);
}

void controller_update(struct controller *controller)
{
    if (controller->min_replicas != controller->fsm->min_replicas)
        follow_min_replicas(controller);
    if (controller->leader_epoch != controller->self->leader_epoch) {
        end_leader_epoch(controller, "this master is no longer the leader");
        controller->leader_epoch = controller->self->leader_epoch;
        controller->unbound = true;
    }
    if (controller->leader_epoch == 0)
        return;
    if (!controller->rules)
        activate(controller);
    if (controller->unbound)
        bind_all(controller);
}

static void on_tick(void *arg)
{
    struct controller *controller = arg;
    uint64_t passed_ms = loop_now_ms(controller->loop) - controller->ticked_ms;
    uint64_t paused_ms = passed_ms > 2 * CONTROLLER_TICK_MS ? passed_ms - CONTROLLER_TICK_MS : 0;
    /* Servers whose registration is still queued cannot call Attend yet. */
    uint64_t discounted_ms = controller->registration_queue->bytes > 0 ? passed_ms : paused_ms;

    controller->ticked_ms += passed_ms;
    changes_retry(controller);
    if (controller->short_of_memory && controller->batch_count == 0)
        end_leader_epoch(controller, "this master is out of memory");
    controller_update(controller);
    TOPOLOGY_FOREACH_NODE(n, controller->topology)
        if (n->session != NULL)
            session_tick(n->session, paused_ms);
    session_review_links(controller);
    node_roles_review_gateways(controller);
    for (uint32_t location = 1; location <= controller->fsm->location_count; location++) {
        struct location_note *p = soft_state_location(controller, location);

        if (!(p->state & LOCATION_FENCED))
            p->broken_ms = min_u64(p->broken_ms + discounted_ms, controller->ticked_ms);
        if (!(p->state & LOCATION_HEARD) && !p->is_loss_confirmed && p->volumes.count > 0)
            p->is_loss_confirmed = leader_check_has_passed(controller->raft, p->away_ms);
        soft_state_check_location(controller, location);
    }
    soft_state_resume(controller);
    loop_timer_set(&controller->tick, CONTROLLER_TICK_MS);
}

/* ---- start and end ---- */

int controller_new(const struct controller_deps *deps, struct controller **out)
{
    struct controller *controller = malloc(sizeof *controller);
    struct location_note *notes = calloc(FSM_LOCATIONS_MAX, sizeof *notes); /* pages that stay untouched cost nothing */

    if (controller == NULL || notes == NULL) {
        free(controller);
        free(notes);
        return DFS_ENOMEM;
    }
    *controller = (struct controller){.loop = deps->loop,
                             .self = deps->self,
                             .raft = deps->raft,
                             .fsm = raft_cluster_fsm(deps->raft),
                             .topology = deps->topology,
                             .locations = deps->locations,
                             .jobs = deps->jobs,
                             .registration_queue = deps->registration_queue,
                             .on_newer_set = deps->on_newer_set,
                             .arg = deps->arg,
                             .location_notes = notes};
    loop_timer_init(&controller->work, controller->loop, on_work, controller);
    loop_timer_init(&controller->tick, controller->loop, on_tick, controller);
    raft_cluster_watch_sets(controller->raft, on_set, shard_review_on_change, controller);
    controller->topology->sets = (struct topology_sets){listing_judge, on_replicas, listing_replication, controller};
    *out = controller;
    return 0;
}

void controller_free(struct controller *controller)
{
    if (controller == NULL)
        return;
    end_leader_epoch(controller, "this master is stopping");
    TOPOLOGY_FOREACH_NODE(n, controller->topology) {
        free(n->session);
        n->session = NULL;
    }
    controller->topology->sets = (struct topology_sets){0};
    raft_cluster_watch_sets(controller->raft, NULL, NULL, NULL);
    loop_timer_release(&controller->work);
    loop_timer_release(&controller->tick);
    free(controller->location_notes);
    free(controller);
}
