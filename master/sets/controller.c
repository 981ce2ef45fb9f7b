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

static void relist(struct controller *k, uint32_t volume_id)
{
    struct topo_volume *v = topology_find(k->topology, volume_id);

    if (v != NULL)
        topology_relist(k->topology, v);
}

struct drop {
    struct session *session;
    uint32_t volume_id;
};

static void on_dropped(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct drop *d = arg;
    struct session *a = d->session;

    (void)response;
    a->dropping = false;
    if (status == GRPC_OK) {
        topology_forget(a->controller->topology, a->node, d->volume_id);
        soft_state_resume(a->controller);
    } else {
        a->drop_ms = loop_now_ms(a->controller->loop) + DROP_AGAIN_MS;
        log_warning("cannot delete volume %u of a deleted collection at %s: %.*s", d->volume_id, a->node->url,
                    BYTES_SHOWN(message, 120));
    }
    free(d);
}

/* A legacy server takes no orders.  The volume is deleted by id, because the collection may have new volumes by now. */
static void drop_by_call(struct session *a, uint32_t volume_id)
{
    struct drop *d = !a->dropping && loop_now_ms(a->controller->loop) >= a->drop_ms ? malloc(sizeof *d) : NULL;

    soft_state_defer(a->controller, volume_id);
    if (d == NULL)
        return;
    *d = (struct drop){a, volume_id};
    a->dropping = replica_call_delete(a->node, a->controller->loop, volume_id, on_dropped, d) == 0;
    if (!a->dropping)
        free(d);
}

/* A replica loses its files only with its volume, or while a member that is online keeps its own. */
static void check_order(const struct set_view *s, const struct decision *v, const struct replica_view *c)
{
    DfsPb__OrderKind kind = v->orders[c - s->replicas];
    bool is_deleted = s->set.flags & SET_IS_DELETED, has_keeper = false;

    FOREACH_REPLICA (o, s)
        has_keeper |= o->role == ROLE_FULL && o->heard && o->replica != NULL &&
                      v->orders[o - s->replicas] != DFS_PB__ORDER_KIND__ORDER_GIVE_UP;
    if (kind == DFS_PB__ORDER_KIND__ORDER_DROP)
        CHECK(is_deleted && (s->set.flags & SET_IS_DROPPED) && c->role != ROLE_OUTSIDE);
    if (kind == DFS_PB__ORDER_KIND__ORDER_QUARANTINE)
        CHECK(is_deleted || (has_keeper && c->role == ROLE_OUTSIDE && c->retiring && !(s->set.flags & SET_IS_UNCONFIRMED)));
    if (kind == DFS_PB__ORDER_KIND__ORDER_GIVE_UP)
        CHECK(has_keeper && !(s->set.flags & SET_IS_UNCONFIRMED));
}

static void give_order(const struct set_view *s, const struct replica_view *c, DfsPb__OrderKind kind)
{
    struct replica_note *note = soft_state_find(c->node->session, s->set.volume_id);

    if (c->legacy && kind == DFS_PB__ORDER_KIND__ORDER_DROP)
        drop_by_call(c->node->session, s->set.volume_id);
    if (note == NULL || (c->elsewhere && kind == DFS_PB__ORDER_KIND__ORDER_NONE))
        return;
    note->retiring &= kind != DFS_PB__ORDER_KIND__ORDER_NONE; /* it is needed after all */
    if (kind != note->move_order) /* the move is no longer possible */
        note->move_order = DFS_PB__ORDER_KIND__ORDER_NONE;
    if (kind == DFS_PB__ORDER_KIND__ORDER_STEP_DOWN)
        session_note_step_down(c->node->session, s->set.volume_id);
    if (kind == DFS_PB__ORDER_KIND__ORDER_CLOSE_LOSS) /* a peer that follows it first must not outrank this replica */
        note->loss_order = (uint8_t)kind;
    updates_add_order(note, kind, note->report.generation > s->set.generation ? note->report.generation : s->set.generation);
}

static bool has_replica_at(const struct set_view *s, const struct data_node *n)
{
    FOREACH_REPLICA (c, s)
        if (c->node == n)
            return true;
    return false;
}

static void tidy_notes(struct controller *k, const struct set_view *s)
{
    bool plain = s->count == s->wanted && set_record_count(&s->set, ROLE_FULL) == s->wanted;

    for (struct replica_note *c = soft_state_first(k, s->set.volume_id), *next; c != NULL; c = next) {
        next = c->next;
        c->brought &= !plain;
        if (replica_report_says_gone(&c->report) && c->session->location_count > 0 && !has_replica_at(s, c->session->node))
            soft_state_forget(c);
    }
}

static bool is_being_deleted(const struct controller *k, const struct set_view *s)
{
    const struct job *j = s->volume != NULL ? job_on_volume(k->jobs, s->volume) : NULL;

    return j != NULL && j->kind->whole_collection;
}

static void act(struct controller *k, const struct set_view *s)
{
    struct decision v;

    rules_judge(s, &v);
    if (v.again)
        soft_state_defer(k, s->set.volume_id);
    if (v.changes) {
        if (changes_add(k, s, &v) != 0)
            soft_state_defer(k, s->set.volume_id);
        return;
    }
    if (shard_review(k, s, &v))
        return;
    FOREACH_REPLICA (c, s) {
        check_order(s, &v, c);
        if (c->node != NULL)
            give_order(s, c, v.orders[c - s->replicas]);
    }
    tidy_notes(k, s);
}

static void note_deferred_outs(struct controller *k, const struct set_view *s)
{
    bool deferred = false;

    FOREACH_REPLICA (c, s) {
        if (!rules_defer_out(s, c))
            continue;
        deferred = true;
        member_history_note_stop(k, s->set.volume_id, c->location);
    }
    FOREACH_REPLICA (c, s)
        if (c->reported && c->replica != NULL && c->report->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY)
            soft_state_find(c->node->session, s->set.volume_id)->out_deferred = deferred;
}

static void review(struct controller *k, uint32_t volume_id)
{
    struct set_view s;

    /* Of the leader's soft state, only the server of a backfilling member affects the listing. */
    if (fsm_sets_find(&k->fsm->sets, volume_id, &s.set) && set_record_count(&s.set, ROLE_BACKFILLING) > 0)
        relist(k, volume_id);
    set_view_get(k, volume_id, &s);
    member_history_mark_known_good(&s);
    note_deferred_outs(k, &s);
    if (is_being_deleted(k, &s))
        soft_state_defer(k, volume_id);
    else if (!s.changing)
        act(k, &s);
    if (k->watch.touched != NULL)
        k->watch.touched(k->watch.arg, volume_id);
}

static void controller_verify(struct controller *k)
{
    if (k->fsm->sets.rows.count > VERIFIED_VOLUMES_MAX || k->volumes.count > VERIFIED_VOLUMES_MAX)
        return;
    CHECK(k->rules ? k->leader_epoch != 0 : k->batch_count + k->touched.count == 0);
    soft_state_verify(k);
    shard_notes_verify(k);
    changes_verify(k);
}

static void on_work(void *arg)
{
    struct controller *k = arg;
    uint32_t left = k->registration_queue->bytes > 0 ? REVIEWS_A_BUSY_STEP : REVIEWS_A_STEP, id;

    for (; left > 0 && k->batch_count < CHANGES_BATCHES_MAX && (id = soft_state_take_touched(k)) != 0; left--)
        review(k, id);
    changes_propose(k);
    updates_send(k);
    if (left == 0)
        soft_state_wake(k);
    if (verify_enabled)
        controller_verify(k);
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

static void relist_all(struct controller *k)
{
    k->min_replicas = k->fsm->min_replicas;
    for (uint32_t cursor = 0; topology_scan(k->topology, &cursor, relist_scanned, k->topology);)
        continue;
}

/* The server's report on its previous replica does not apply to the new one. */
static void begin_backfill(struct session *a, uint32_t volume_id)
{
    struct replica_note *c = soft_state_find(a, volume_id);

    if (c != NULL && replica_report_says_gone(&c->report))
        soft_state_forget(c);
    else if (c != NULL)
        c->retiring = false;
}

static void publish_change(struct controller *k, const struct set_record *before, const struct set_record *after)
{
    for (const struct set_member *m = after->members; m < after->members + after->count; m++) {
        struct session *a = soft_state_location(k, m->location)->owner;

        if (a != NULL && m->role == ROLE_BACKFILLING && set_record_role(before, m->location) != ROLE_BACKFILLING)
            begin_backfill(a, after->volume_id);
        if (a != NULL)
            updates_add_set(a, after->volume_id);
    }
    for (const struct replica_note *c = soft_state_first(k, after->volume_id); c != NULL; c = c->next)
        updates_add_set(c->session, after->volume_id);
}

static void end_leader_epoch(struct controller *k, const char *why)
{
    k->rules = false;
    k->leader_epoch = 0;
    loop_timer_cancel(&k->tick);
    changes_abandon(k);
    TOPOLOGY_FOREACH_NODE(n, k->topology)
        if (n->session != NULL)
            session_reset(n->session, why);
    links_forget(k);
    shard_notes_clear(k);
    soft_state_clear(k);
}

static void on_set(void *arg, const struct set_record *before, const struct set_record *after)
{
    struct controller *k = arg;

    if (after == NULL) {
        end_leader_epoch(k, "this master now has a different Raft log");
        relist_all(k);
        return;
    }
    if (before->generation == 0 || ((before->flags | after->flags) & (SET_WAS_MANAGED | SET_IS_DELETED)))
        relist(k, after->volume_id);
    if (!k->rules)
        return;
    soft_state_index(k, before, after);
    soft_state_touch(k, after->volume_id);
    publish_change(k, before, after);
}

/* Creates the server's session, and binds it if the server is up; false if that has to be tried again. */
static bool bind_server(struct controller *k, struct data_node *n)
{
    if (n->session == NULL && (n->session = malloc(sizeof *n->session)) != NULL)
        *n->session = (struct session){.controller = k, .node = n};
    return n->session != NULL && (!k->rules || !n->up || session_bind(n->session));
}

static void bind_all(struct controller *k)
{
    k->unbound = false;
    TOPOLOGY_FOREACH_NODE(n, k->topology)
        if (!bind_server(k, n))
            k->unbound = true;
}

void controller_server_changed(struct controller *k, struct data_node *n)
{
    if (n->session != NULL)
        session_reset(n->session, "this server's heartbeat stream has ended");
    if (k->leader_epoch != 0 && n->up && !bind_server(k, n))
        k->unbound = true;
}

static void activate(struct controller *k)
{
    static const struct set_record none;
    struct set_record set = {0};

    k->rules = k->unbound = true;
    k->since_ms = k->ticked_ms = loop_now_ms(k->loop);
    while (fsm_sets_next(&k->fsm->sets, set.volume_id, &set)) {
        soft_state_index(k, &none, &set);
        soft_state_touch(k, set.volume_id);
    }
    shard_review_all(k);
    loop_timer_set(&k->tick, CONTROLLER_TICK_MS);
}

/* The sets that an earlier release has left without SET_MAY_DEGRADE get it now, while their members are still up. */
static void follow_min_replicas(struct controller *k)
{
    struct set_record set = {0};

    relist_all(k);
    while (k->rules && fsm_sets_next(&k->fsm->sets, set.volume_id, &set))
        soft_state_touch(k, set.volume_id);
}

void controller_update(struct controller *k)
{
    if (k->min_replicas != k->fsm->min_replicas)
        follow_min_replicas(k);
    if (k->leader_epoch != k->self->leader_epoch) {
        end_leader_epoch(k, "this master is no longer the leader");
        k->leader_epoch = k->self->leader_epoch;
        k->unbound = true;
    }
    if (k->leader_epoch == 0)
        return;
    if (!k->rules)
        activate(k);
    if (k->unbound)
        bind_all(k);
}

static void on_tick(void *arg)
{
    struct controller *k = arg;
    uint64_t passed_ms = loop_now_ms(k->loop) - k->ticked_ms;
    uint64_t paused_ms = passed_ms > 2 * CONTROLLER_TICK_MS ? passed_ms - CONTROLLER_TICK_MS : 0;
    /* Servers whose registration is still queued cannot call Attend yet. */
    uint64_t discounted_ms = k->registration_queue->bytes > 0 ? passed_ms : paused_ms;

    k->ticked_ms += passed_ms;
    changes_retry(k);
    if (k->short_of_memory && k->batch_count == 0)
        end_leader_epoch(k, "this master is out of memory");
    controller_update(k);
    TOPOLOGY_FOREACH_NODE(n, k->topology)
        if (n->session != NULL)
            session_tick(n->session, paused_ms);
    session_review_links(k);
    node_roles_review_gateways(k);
    for (uint32_t location = 1; location <= k->fsm->location_count; location++) {
        struct location_note *p = soft_state_location(k, location);

        if (!(p->state & LOCATION_FENCED))
            p->broken_ms = min_u64(p->broken_ms + discounted_ms, k->ticked_ms);
        if (!(p->state & LOCATION_HEARD) && !p->is_loss_confirmed && p->volumes.count > 0)
            p->is_loss_confirmed = leader_check_has_passed(k->raft, p->away_ms);
        soft_state_check_location(k, location);
    }
    soft_state_resume(k);
    loop_timer_set(&k->tick, CONTROLLER_TICK_MS);
}

/* ---- start and end ---- */

int controller_new(const struct controller_deps *deps, struct controller **out)
{
    struct controller *k = malloc(sizeof *k);
    struct location_note *notes = calloc(FSM_LOCATIONS_MAX, sizeof *notes); /* pages that stay untouched cost nothing */

    if (k == NULL || notes == NULL) {
        free(k);
        free(notes);
        return DFS_ENOMEM;
    }
    *k = (struct controller){.loop = deps->loop,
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
    loop_timer_init(&k->work, k->loop, on_work, k);
    loop_timer_init(&k->tick, k->loop, on_tick, k);
    raft_cluster_watch_sets(k->raft, on_set, shard_review_on_change, k);
    k->topology->sets = (struct topology_sets){listing_judge, on_replicas, listing_replication, k};
    *out = k;
    return 0;
}

void controller_free(struct controller *k)
{
    if (k == NULL)
        return;
    end_leader_epoch(k, "this master is stopping");
    TOPOLOGY_FOREACH_NODE(n, k->topology) {
        free(n->session);
        n->session = NULL;
    }
    k->topology->sets = (struct topology_sets){0};
    raft_cluster_watch_sets(k->raft, NULL, NULL, NULL);
    loop_timer_release(&k->work);
    loop_timer_release(&k->tick);
    free(k->location_notes);
    free(k);
}
