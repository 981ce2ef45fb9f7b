/* Decides and takes the next repair step of a volume.  Invariants:
 *   a listed member is retired only when the others are an exact placement, all up, and verified to be equal,
 *   unless it cannot be read and must leave its directory;
 *   no backfill is started that would be the third into a disk, or out of one. */
#include "master/repair/step.h"

#include "master/base/job.h"
#include "master/base/planned_stops.h"
#include "master/repair/choice.h"
#include "master/repair/local_move.h"
#include "master/repair/pins.h"
#include "master/repair/transfers.h"
#include "master/repair/unmanaged_repair.h"
#include "master/sets/rules.h"
#include "needle/check.h"
#include "needle/err.h"

/* The backfills into a server are abandoned when all have stalled for this long. */
#define STALL_MS       900000u
/* A backfill that the volume can do without is abandoned when it has stalled for this long, if writes cannot reach its server. */
#define UNREACHABLE_MS 30000u
/* An operator who copies a replica may be about to delete another, and gets at least this long, whatever the repair delay. */
#define BROUGHT_MS     120000u
/* Searches for a target in one round.  Volumes that find none skip some rounds, so that all get their turn. */
#define SEARCHES_MAX   2000u
#define DISK_DRAINED   "its disk is being drained"
#define UNMOUNTED      "it is only unmounted; remove its files there once the others are scrubbed and intact"

struct step {
    struct repair *repair;
    struct work_item *work_item;
    const struct condition *volume;
    uint32_t id;
    struct reporter blocked;
    const struct stats_examples *examples; /* what `blocked` has stored */
};

static unsigned begin_backfill_on(const struct step *s, struct data_node *target);

/* ---- waiting ---- */

/* Whether a wait that began at since_ms goes on. */
static bool waits(const struct step *s, uint64_t since_ms, uint64_t span_ms)
{
    struct repair_stats *repair_stats = &s->repair->round.repair_stats;
    uint64_t now_ms = planner_now_ms(s->repair), due_s;

    if (since_ms <= s->repair->hurry_ms || since_ms + span_ms <= now_ms)
        return false;
    due_s = s->blocked.now_s + (since_ms + span_ms - now_ms + 999) / 1000;
    repair_stats->due_s = repair_stats->due_s != 0 ? min_u64(repair_stats->due_s, due_s) : due_s;
    return true;
}

static bool is_held(const struct step *s)
{
    return waits(s, s->work_item->held_ms, s->repair->deps.self->options.repair_delay_ms);
}

/* Its server is there, and has not just unmounted it: it has the volume in another directory, knows nothing of it, or says why it
 * is absent. */
static bool has_vanished(const struct condition *v, const struct replica_view *c)
{
    bool explained = c->report->state == DFS_PB__REPLICA_STATE__REPLICA_ABSENT && c->report->why != NULL;

    return (c->role == ROLE_EXPECTED || v->unmanaged) && c->heard && !c->legacy && c->missing && (!c->reported || explained);
}

static bool may_still_hold_lease(const struct condition *v, const struct replica_view *c)
{
    return v->unmanaged && c->role == ROLE_FULL && !c->heard && !c->fenced && !replica_is_lost(c);
}

static bool is_expected(const struct step *s, const struct replica_view *c)
{
    if (unmanaged_member_is_listed(s->volume, c) || may_still_hold_lease(s->volume, c))
        return true;
    bool is_lost = replica_is_lost(c) && !c->report->stalled && !condition_awaits_dir(s->volume, c);

    if (is_lost || has_vanished(s->volume, c) || c->draining || c->location == s->work_item->unfinished_location)
        return false;
    if (c->away_ms != 0 && s->volume->full > 1 && waits(s, s->repair->mass_failure_ms, MASS_FAILURE_GUARD_MS))
        return true;
    if (c->away_ms != 0)
        return waits(s, c->away_ms, planned_stop_delay_ms(s->repair->deps.stops, c->url, c->away_ms));
    return waits(s, s->work_item->under_replicated_ms, s->repair->deps.self->options.repair_delay_ms);
}

/* Whether each replica that it lacks may still come by itself. */
static bool repair_can_wait(const struct step *s)
{
    const struct condition *v = s->volume;
    uint32_t expected = 0, given_up = 0;

    FOREACH_REPLICA (c, &v->set_view) {
        if (replica_is_absent(c) && is_expected(s, c))
            expected++;
        else
            given_up += replica_is_absent(c) || replica_is_lost(c);
    }
    return v->full + v->backfilling + expected >= v->set_view.wanted || (given_up == 0 && is_held(s));
}

/* Whether it is being created or deleted, or an operator is reconfiguring its replicas one after the other. */
static bool is_in_other_hands(const struct step *s)
{
    const struct set_view *set_view = &s->volume->set_view;

    if (fsm_plan(raft_cluster_fsm(s->repair->deps.raft), s->id) != NULL ||
        job_on_volume(s->repair->deps.jobs, set_view->volume) != NULL)
        return true;
    return s->volume->converting == CONVERTING_NOTHING && condition_is_half_reconfigured(s->volume);
}

/* ---- retiring a replica ---- */

static void check_retirement(const struct step *s, const struct replica_view *c)
{
    const struct condition *v = s->volume;
    struct choice others = {.volume = v, .work_item = s->work_item, .without = c->node};

    if (c->role != ROLE_FULL || condition_is_unlisted(v, c))
        return;
    CHECK(condition_is_checked(v) && v->full >= v->set_view.wanted);
    CHECK(choice_keep(&others).count >= v->set_view.wanted || (replica_view_is_unmovable(c) && condition_has_sound_source(v)));
}

static bool is_being_opened(const struct replica_view *c)
{
    return !c->heard || (c->role == ROLE_OUTSIDE && c->replica == NULL && !c->missing);
}

/* Heartbeat and report come by two streams, and only both tell whether the controller takes in an operator's replica. */
static bool may_be_taken_in(const struct replica_view *c)
{
    return c->role == ROLE_OUTSIDE && !c->legacy && (!c->reported || c->report->state == DFS_PB__REPLICA_STATE__REPLICA_BROUGHT);
}

/* After any retirement the set would no longer admit that replica. */
static bool has_joining_replica(const struct condition *v)
{
    FOREACH_REPLICA (c, &v->set_view)
        if (condition_will_join(v, c))
            return true;
    return false;
}

static bool may_yet_report_watermark(const struct condition *v, const struct replica_view *c)
{
    return c->role == ROLE_OUTSIDE && !c->legacy && !v->unmanaged && c->report->state == DFS_PB__REPLICA_STATE__REPLICA_UNVERIFIED;
}

static bool must_postpone_retirement(const struct condition *v, const struct replica_view *c)
{
    return is_being_opened(c) || may_be_taken_in(c) || has_joining_replica(v) || may_yet_report_watermark(v, c);
}

static unsigned retire(const struct step *s, const struct replica_view *c, const char *why)
{
    const char *keep = c->role != ROLE_BACKFILLING ? condition_why_keep(s->volume, c) : NULL;
    int rc;

    if (replica_waits_for_disk(c))
        return 0;
    if (keep != NULL) {
        reportf(&s->blocked, "Volume %u keeps its replica on %s: %s. Inspect it; volume.delete of `weed shell` removes it.", s->id,
                c->url, keep);
        return TRAIT(BLOCKED);
    }
    if (condition_is_needed_by_scrub(s->volume, c)) {
        reportf(&s->blocked,
                "Volume %u keeps its replica on %s to repair corrupt records of another. If this persists, run `dfs scrub`.", s->id,
                c->url);
        return TRAIT(BLOCKED);
    }
    if (must_postpone_retirement(s->volume, c))
        return TRAIT(CHANGING);
    check_retirement(s, c);
    rc = c->legacy ? unmanaged_unmount(s->repair, s->work_item, c->node)
                   : controller_retire(s->repair->deps.controller, s->id, c->location);
    if (rc == 0 && s->work_item->retired_location != c->location) {
        s->work_item->retired_location = c->location;
        planner_note(s->repair, (struct event){EVENT_QUARANTINED, c->url, s->id, 1, c->legacy ? UNMOUNTED : why});
    }
    return TRAIT(CHANGING);
}

/* The members may come from a backup, or have corrupt records: then a backfill may bring what they lack. */
static bool backfill_may_be_source(const struct condition *v)
{
    return v->set_view.unverified || (v->traits & TRAIT(CORRUPT)) != 0;
}

/* The fault may be the source's, and the stale replica the better one, so its files stay until the others are enough. */
static int end_backfill(const struct step *s, const struct replica_view *c, bool stuck)
{
    const struct condition *v = s->volume;
    bool kept = (v->full < v->set_view.wanted || backfill_may_be_source(v)) && (!stuck || c->report->agreed_ns != 0);

    return (kept ? controller_abandon : controller_retire)(s->repair->deps.controller, s->id, c->location);
}

/* Like a replica that is offline, one that waits for space is replaced only after the repair delay, and if another server can take
 * it.  A new replica that has turned out not to fit has nothing worth keeping. */
static bool may_wait_for_space(const struct step *s, const struct replica_view *c)
{
    struct choice elsewhere = {.volume = s->volume, .work_item = s->work_item, .without = c->node};
    struct placement goal;

    if (!replica_waits_for_space(c) || c->draining || s->volume->full >= s->volume->set_view.wanted ||
        (c->node == s->work_item->asked && c->report->agreed_ns == 0))
        return false;
    return waits(s, s->work_item->under_replicated_ms, s->repair->deps.self->options.repair_delay_ms) ||
           s->repair->round.searches++ >= SEARCHES_MAX || choice_target(s->repair, &elsewhere, &goal) == NULL;
}

static unsigned report_waiting_for_space(const struct step *s)
{
    FOREACH_REPLICA (c, &s->volume->set_view) {
        if (replica_waits_for_space(c)) {
            reportf(&s->blocked, "Volume %u has a stale replica on %s, which is low on space. It catches up when space is freed.",
                    s->id, c->url);
            return TRAIT(BLOCKED);
        }
    }
    return 0;
}

/* A server that reaches the leader but not its peers stays in the set, and the volume rejects writes meanwhile. */
static bool is_unreachable_surplus(const struct step *s, const struct replica_view *c)
{
    const struct condition *v = s->volume;
    uint64_t progress_ms = s->work_item->progress_ms;

    return progress_ms != 0 && c->timed_out_ms >= progress_ms + UNREACHABLE_MS && v->full >= v->set_view.wanted && !c->brought &&
           !backfill_may_be_source(v);
}

/* A backfilling replica that accepts no writes blocks those of the whole set, so this does not wait for any delay or lock. */
static bool abandon_stuck_backfill(const struct step *s)
{
    FOREACH_REPLICA (c, &s->volume->set_view) {
        bool stuck =
            c->report->state == DFS_PB__REPLICA_STATE__REPLICA_STUCK && c->report->generation == s->volume->set_view.set.generation;

        if (!replica_is_backfilling(c))
            continue;
        bool unreachable = is_unreachable_surplus(s, c);
        const char *why = stuck ? c->report->why : unreachable ? "its peers cannot reach it" : "it made no progress";

        if (!stuck && !unreachable && planner_now_ms(s->repair) - c->node->repair_node->progress_ms < STALL_MS)
            continue;
        if (may_wait_for_space(s, c))
            continue;
        if (end_backfill(s, c, stuck) == 0)
            planner_failed(s->repair, s->work_item, c->node, why);
        return true;
    }
    return false;
}

static bool is_target_of_move(const struct step *s, const struct replica_view *backfilling)
{
    FOREACH_REPLICA (c, &s->volume->set_view)
        if (c->leaving && replica_serves(c))
            return true;
    return backfilling->node == s->work_item->move.to;
}

/* `stay` has the servers that keep their replicas. */
static bool is_surplus(const struct step *s, const struct replica_view *c, const struct placement *stay)
{
    if (replica_serves(c))
        return !placement_has(stay->nodes, stay->count, c->node) && s->volume->backfilling == 0;
    if (replica_is_backfilling(c))
        return !is_target_of_move(s, c) && !c->brought && !backfill_may_be_source(s->volume);
    return replica_is_stray(c);
}

/* Retires surplus replicas.  `best` also counts the backfilling ones. */
static unsigned trim(const struct step *s, const struct placement *best)
{
    const struct condition *v = s->volume;
    struct choice choice = {.volume = v, .work_item = s->work_item};
    struct placement stay = choice_keep(&choice);
    unsigned outcome = 0;

    if (stay.count < v->set_view.wanted || placement_safer(best, &stay) || !condition_is_checked(v))
        return 0;
    stay = choice_keep_after_move(&choice);
    FOREACH_REPLICA (c, &v->set_view) {
        if (!is_surplus(s, c, &stay) || (outcome & TRAIT(CHANGING)) != 0)
            continue;
        CHECK(v->full - replica_serves(c) >= v->set_view.wanted);
        if (condition_may_heal(v, c) &&
            s->work_item->retry_ms <= planner_now_ms(s->repair)) /* only members are asked for records */
            return begin_backfill_on(s, c->node);
        outcome |= retire(s, c, replica_is_lost(c) ? c->report->why : "the others are enough");
    }
    return outcome;
}

static bool listed_are_enough(const struct condition *v)
{
    struct data_node *nodes[VIEW_REPLICAS_MAX];
    uint32_t count = 0;

    FOREACH_REPLICA (c, &v->set_view)
        if (replica_serves(c) && !condition_is_unlisted(v, c))
            nodes[count++] = c->node;
    return count >= v->set_view.wanted && condition_place(v, nodes, count, count).count == v->set_view.wanted;
}

/* A replica that gets no writes and cannot be backfilled, or NULL.  With `held`, only one that is not part of an operator's
 * move. */
static const struct replica_view *find_unlisted(const struct step *s, bool held)
{
    const struct condition *v = s->volume;

    FOREACH_REPLICA (c, &v->set_view) {
        bool due = !held || c->node == s->work_item->asked || (c->legacy && c->role == ROLE_OUTSIDE && !c->brought);

        if (due && (v->legacy || c->legacy) && condition_is_unlisted(v, c) && listed_are_enough(v))
            return c;
    }
    return NULL;
}

/* For an unmanaged set that is complete without that member.  With a single wanted replica, the absent one may be the newer. */
static unsigned forget_absent_member(const struct step *s)
{
    FOREACH_REPLICA (c, &s->volume->set_view) {
        if (c->role != ROLE_FULL || replica_serves(c) || is_expected(s, c))
            continue;
        if (s->volume->set_view.wanted > 1 || c->draining)
            return controller_abandon(s->repair->deps.controller, s->id, c->location) == 0 ? TRAIT(CHANGING) : 0;
        reportf(&s->blocked,
                "Volume %u has a second replica on %s, which is offline and may be the newer one. Start that server, or "
                "see `dfs volume accept`.",
                s->id, c->url);
        return TRAIT(BLOCKED);
    }
    return TRAIT(WAITING);
}

/* ---- adding a replica ---- */

static uint32_t target_dir(const struct step *s, const struct data_node *target)
{
    const struct repair_node *d = target->repair_node;

    if (target == s->work_item->move.to)
        return s->work_item->move.to_dir;
    return repair_node_best_dir(d, choice_disk_type(s->volume, d), s->volume->claim);
}

/* A copy is faster than a vacuum, and would fill the directory if it began before the space was free. */
static bool prepare_target(const struct step *s, const struct data_node *target, uint32_t dir, struct room_claim claim)
{
    return repair_node_prepare_dir(target->repair_node, dir, claim, planner_now_ms(s->repair));
}

static int backfill_by_volume_copy(const struct step *s, struct data_node *target)
{
    if (!prepare_target(s, target, target_dir(s, target), condition_file_claim(s->volume)))
        return DFS_EBUSY;
    return unmanaged_repair_begin(s->repair, s->volume, target);
}

static int backfill_new_replica(const struct step *s, const struct transfer *t)
{
    const struct planned_move *m = &s->work_item->move;
    struct controller *k = s->repair->deps.controller;
    uint32_t leaving = t->target == m->to && m->is_named ? m->from_location : 0;

    if (!prepare_target(s, t->target, t->dir, s->volume->claim))
        return DFS_EBUSY;
    return controller_replace(k, s->id, leaving, controller_location(k, t->target, t->dir));
}

/* Whether the replica that the target of a backfill already has must make way for a new one. */
static bool must_retire_before_backfill(const struct condition *v, const struct replica_view *there)
{
    if (rules_forbid_backfill(&v->set_view))
        return false;
    if (there->disk_draining)
        return replica_is_in_the_way(there) && !condition_may_heal(v, there);
    return replica_is_stray(there) && replica_is_lost(there);
}

static unsigned begin_backfill_on(const struct step *s, struct data_node *target)
{
    const struct condition *v = s->volume;
    const struct replica_view *there = condition_replica_at(v, target);
    struct controller *k = s->repair->deps.controller;
    bool by_volume_copy = rules_forbid_backfill(&v->set_view) || !target->keeps_sets;
    bool has_files = there != NULL && (there->replica != NULL || replica_is_stray(there));
    struct transfer t = {.target = target, .dir = DIR_NONE};
    int rc;

    if (!by_volume_copy)
        t.dir = has_files ? there->dir : target_dir(s, target);
    if (!transfer_admit(v, s->work_item->urgency, &t))
        return 0;
    if (there != NULL && must_retire_before_backfill(v, there)) {
        s->work_item->held_ms = 0; /* once that replica is quarantined, nothing else shows that there is none to wait for */
        return condition_is_checked(v) ? retire(s, there, replica_is_lost(there) ? there->report->why : DISK_DRAINED) : 0;
    }
    if (by_volume_copy)
        rc = backfill_by_volume_copy(s, target);
    else if (has_files)
        rc = controller_backfill(k, s->id, there->location);
    else
        rc = backfill_new_replica(s, &t);
    if (rc != 0)
        return 0;
    s->work_item->asked = target;
    s->work_item->asked_dir = t.dir;
    s->work_item->source = t.source;
    s->work_item->under_replicated = (v->traits & TRAIT(UNDER_REPLICATED)) != 0 && v->converting == CONVERTING_NOTHING;
    transfer_book(v, &t, 0);
    CHECK(repair_node_load(target->repair_node, t.dir).in <= DISK_TRANSFERS_MAX);
    return TRAIT(BACKFILLING);
}

static struct data_node *search(const struct step *s, struct choice *choice, struct placement *goal)
{
    const struct condition *v = s->volume;
    struct data_node *target = rules_forbid_backfill(&v->set_view) ? NULL : choice_target(s->repair, choice, goal);

    s->repair->round.searches++;
    if (v->converting != CONVERTING_NOTHING && goal->count < v->set_view.wanted) /* a conversion begins only if it can end */
        return NULL;
    if (target != NULL || !unmanaged_accepts_copy(s->repair, v))
        return target;
    choice->by_volume_copy = true;
    return choice_target(s->repair, choice, goal);
}

static const char *why_no_replica(const struct step *s)
{
    if ((s->volume->set_view.set.flags & SET_IS_UNCONFIRMED) != 0)
        return "the Raft log was lost, and an offline server may have newer state. Start it, or use `dfs volume accept`";
    if (s->volume->legacy && !unmanaged_accepts_copy(s->repair, s->volume))
        return "it has a replica on a server that runs SeaweedFS. Use volume.fix.replication or volume.move of "
               "`weed shell`";
    return NULL;
}

/* The log also knows the servers that went down before this master started. */
static bool has_offline_server(struct repair *r)
{
    const struct fsm *state = raft_cluster_fsm(r->deps.raft);

    for (const struct fsm_location *l = state->locations; l < state->locations + state->location_count; l++) {
        const struct data_node *n = topology_node_at(r->deps.topology, bytes_str(l->server));

        if (l->use == LOCATION_IN_USE && (n == NULL || !n->up))
            return true;
    }
    return false;
}

/* The longest time for which any server that is offline is waited for. */
static uint64_t longest_delay_ms(struct repair *r, uint64_t since_ms)
{
    uint64_t delay_ms = r->deps.self->options.repair_delay_ms;
    struct planned_stop stop;

    for (uint32_t cursor = 0; planned_stops_next(r->deps.stops, &cursor, &stop);) {
        const struct data_node *n = topology_node_at(r->deps.topology, bytes_str(stop.server));

        if (n == NULL || !n->up)
            delay_ms = max_u64(delay_ms, planned_stop_delay_ms(r->deps.stops, stop.server, since_ms));
    }
    return delay_ms;
}

/* A volume that was created degraded expects no particular replica.  While servers are down, it is not reported as blocked any
 * sooner than a volume that has a replica on one of them. */
static bool awaits_absent_server(const struct step *s)
{
    const struct condition *v = s->volume;
    uint64_t since_ms = s->work_item->under_replicated_ms;

    return (v->traits & TRAIT(DEGRADED)) != 0 && v->set_view.count == v->full && has_offline_server(s->repair) &&
           waits(s, since_ms, longest_delay_ms(s->repair, since_ms));
}

/* ---- leaving a directory ---- */

/* Moves a draining member to another directory of its server.  Returns that member, also if it has to wait, or NULL.  The members
 * take turns, so that one whose moves fail does not hold up another. */
static const struct replica_view *move_locally(const struct step *s, bool any_type)
{
    const struct set_view *view = &s->volume->set_view;

    for (uint32_t i = 0; i < view->count; i++) {
        uint32_t at = (s->work_item->local.turn + i) % view->count;
        const struct replica_view *c = &view->replicas[at];
        uint32_t dir = replica_serves(c) && c->draining ? local_move_target(s->volume, c, any_type) : DIR_NONE;
        int rc = dir != DIR_NONE ? local_move_begin(s->repair, s->work_item, s->volume, c, dir) : DFS_ENOSPC;

        if (rc == 0)
            s->work_item->local.turn = (uint8_t)(at + 1);
        if (rc == 0 || rc == DFS_EBUSY)
            return c;
    }
    return NULL;
}

/* A member that cannot be read is retired, so that its peers can rebuild it in another directory of the same server. */
static unsigned give_up_unmovable(const struct step *s, bool any_type)
{
    const struct condition *v = s->volume;

    if (v->unmanaged || v->full < v->set_view.wanted || v->set_view.wanted == 1 || !condition_is_checked(v) ||
        !condition_has_sound_source(v))
        return 0;
    FOREACH_REPLICA (c, &v->set_view)
        if (replica_serves(c) && replica_view_is_unmovable(c) && local_move_target(v, c, any_type) != DIR_NONE)
            return retire(s, c, c->report->move_why);
    return 0;
}

/* For a volume whose draining member no other server can take.  Returns false if its own server cannot either. */
static bool stay_on_server(const struct step *s, unsigned *outcome)
{
    bool any_type = choice_allows_other_type(s->volume);

    *outcome = give_up_unmovable(s, any_type);
    if (*outcome != 0)
        return true;
    const struct replica_view *c = move_locally(s, any_type);

    if (c == NULL || s->work_item->local.failures < FAILURES_TOLD)
        return c != NULL;
    reportf(&s->blocked, "Volume %u repeatedly fails to move to another disk of %s: %s. Its replica stays where it is.", s->id,
            c->url, c->move == MOVE_FAILED && c->report->move_why != NULL ? c->report->move_why : "that server's log says why");
    *outcome = TRAIT(BLOCKED);
    return true;
}

/* The second task of a move out of a set with a legacy replica.  The heartbeats may still list a leaver that was just deleted. */
static unsigned hand_over(const struct step *s, const struct replica_view *successor)
{
    const struct replica_view *leaver = unmanaged_leaver(s->volume);
    struct work_item *c = s->work_item;

    /* Each may have acknowledged changes that the other lacks, and neither sizes nor counts would show that. */
    if (s->volume->set_view.wanted == 1 && unmanaged_accepts_changes(leaver->replica)) {
        if (c->failures == 0 && c->retry_ms > planner_now_ms(s->repair)) /* a heartbeat may yet show the freeze */
            return TRAIT(CHANGING);
        reportf(&s->blocked,
                "Volume %u has replicas on %s and %s, which may both have changed. Remove the worse with volume.delete of "
                "`weed shell`.",
                s->id, leaver->url, successor->url);
        return TRAIT(BLOCKED);
    }
    /* The successor has taken over while the leaver was offline, so the two may differ, and the leaver's files stay. */
    if (leaver->legacy && !topo_volume_names(s->volume->set_view.volume, leaver->node) &&
        !unmanaged_has_more_changes(leaver->replica, successor->replica)) {
        if (unmanaged_unmount(s->repair, c, leaver->node) == 0)
            planner_note(s->repair, (struct event){EVENT_QUARANTINED, leaver->url, s->id, 1, UNMOUNTED});
        return TRAIT(CHANGING);
    }
    if (c->retry_ms <= planner_now_ms(s->repair) || (c->failures == 0 && c->retired_location != leaver->location))
        return unmanaged_repair_begin(s->repair, s->volume, successor->node) == 0 ? TRAIT(CHANGING) : 0;
    if (c->failures < FAILURES_TOLD)
        return TRAIT(CHANGING);
    reportf(&s->blocked, "Volume %u repeatedly fails to move from %s to %s. The leader's log says why.", s->id, leaver->url,
            successor->url);
    return TRAIT(BLOCKED);
}

/* ---- choosing the step ---- */

static bool report_awaited_dir(const struct step *s)
{
    FOREACH_REPLICA (c, &s->volume->set_view) {
        if (condition_awaits_dir(s->volume, c)) {
            reportf(&s->blocked,
                    "Volume %u is not rebuilt on %s, because the data directory that it lacks may have the newest replica. Follow "
                    "the advice about that directory.",
                    s->id, c->url);
            return true;
        }
    }
    return false;
}

static bool is_repair_or_drain(const struct condition *v)
{
    return v->converting == CONVERTING_NOTHING && (condition_is_draining(v) || v->full < v->set_view.wanted);
}

/* The cleaners of the gateways can free more than the servers report, so they learn what lacks nothing but space. */
static void count_awaited(const struct step *s, const struct choice *choice)
{
    struct condition weightless = *s->volume;
    struct choice trial = *choice;
    struct placement goal;
    uint8_t disk_type = condition_disk_type(s->volume);

    if (!is_repair_or_drain(s->volume))
        return;
    weightless.claim = (struct room_claim){0};
    trial.volume = &weightless;
    if (choice_target(s->repair, &trial, &goal) != NULL)
        s->repair->round.awaited.bytes[disk_type != DISK_TYPE_ANY ? disk_type : DISK_TYPE_HDD] += (double)s->volume->bytes;
}

/* `now` has too few replicas, or two on one host. */
static unsigned improve(const struct step *s, struct choice *choice, const struct placement *now)
{
    bool exact = now->count == s->volume->set_view.wanted;
    struct work_item *c = s->work_item;
    struct placement goal = *now;
    struct data_node *target;
    unsigned outcome;

    if (why_no_replica(s) != NULL) {
        reportf(&s->blocked, "Volume %u is left as it is: %s.", s->id, why_no_replica(s));
        return TRAIT(BLOCKED);
    }
    if (c->failures >= FAILURES_TOLD && c->retry_ms > planner_now_ms(s->repair)) {
        reportf(&s->blocked, "Volume %u repeatedly fails to be replicated, most recently to %s.", s->id, c->failed->url);
        return TRAIT(BLOCKED);
    }
    if (c->retry_ms > planner_now_ms(s->repair) || s->repair->round.searches >= SEARCHES_MAX ||
        !transfers_have_source(s->volume, c->urgency))
        return TRAIT(CHANGING);
    target = search(s, choice, &goal);
    if (target != NULL)
        return begin_backfill_on(s, target) | (exact ? TRAIT(MISPLACED) : 0);
    if (exact)
        return trim(s, now);
    if (stay_on_server(s, &outcome))
        return outcome;
    if (awaits_absent_server(s))
        return TRAIT(WAITING);
    if (report_awaited_dir(s))
        return TRAIT(BLOCKED);
    count_awaited(s, choice);
    if (s->examples->count < STATS_EXAMPLES_MAX)
        choice_say_missing(s->repair, choice, &goal, &s->blocked);
    else
        c->rest_rounds = 2 * s->repair->work_items.count / SEARCHES_MAX;
    return TRAIT(BLOCKED);
}

/* Returns why the planned move cannot begin, or NULL if it has begun or waits. */
static const char *begin_move(const struct step *s, unsigned *outcome)
{
    struct work_item *c = s->work_item;
    const struct repair_node *d = c->move.to->repair_node;
    const struct replica_view *from = set_view_replica(&s->volume->set_view, c->move.from_location);
    struct choice choice = {.volume = s->volume, .work_item = c, .any_disk_type = true}; /* the directory is chosen */
    int rc;

    if (from == NULL || !replica_serves(from) || local_move_is_running(s->volume))
        return NULL;
    if (!repair_node_is_open(d) || c->move.to_dir >= d->node->uuid_count)
        return "its server takes no data";
    if (c->move.is_named)
        pins_add(s->repair, c, controller_location(s->repair->deps.controller, c->move.to, c->move.to_dir));
    struct room_claim claim = from->node == c->move.to ? condition_file_claim(s->volume) : s->volume->claim;

    if (!repair_node_dir_has_room(d, c->move.to_dir, claim))
        return d->now.in + d->now.local_moves > 0 ? NULL : "there is no room";
    if (from->node == c->move.to) {
        rc = local_move_begin(s->repair, c, s->volume, from, c->move.to_dir);
        c->move.has_begun |= rc == 0;
        return rc == 0 || rc == DFS_EBUSY ? NULL : "its replica set or its server does not allow a move between disks";
    }
    if (why_no_replica(s) != NULL || !choice_allows(&choice, d))
        return why_no_replica(s) != NULL ? why_no_replica(s) : "that server cannot take a replica of it";
    *outcome = begin_backfill_on(s, c->move.to);
    c->move.has_begun |= (*outcome & TRAIT(BACKFILLING)) != 0;
    return NULL;
}

static unsigned follow_plan(const struct step *s)
{
    unsigned outcome = 0;
    const char *why = begin_move(s, &outcome);

    if (why != NULL)
        planner_move_failed(s->repair, s->work_item, why);
    return outcome;
}

/* A stale replica on a drained disk counts too: the operator waits for its retirement. */
static bool is_being_moved(const struct condition *v)
{
    return condition_has_replica_in_the_way(v) || (v->traits & TRAIT(MOVING)) != 0;
}

static unsigned decide(const struct step *s)
{
    const struct condition *v = s->volume;
    struct choice choice = {.volume = v, .work_item = s->work_item, .with_backfills = true};
    struct placement now = choice_keep(&choice);
    uint32_t wanted = v->set_view.wanted;
    const struct replica_view *stale;
    bool held;

    if (v->full + v->backfilling < wanted)
        return repair_can_wait(s) ? TRAIT(WAITING) : improve(s, &choice, &now);
    if (v->full < wanted)
        return report_waiting_for_space(s);
    if (v->unmanaged && v->full < set_record_count(&v->set_view.set, ROLE_FULL))
        return forget_absent_member(s);
    if (unmanaged_successor(v) != NULL)
        return hand_over(s, unmanaged_successor(v));
    held = (v->brought && unmanaged_leaver(v) == NULL && waits(s, s->work_item->held_ms, BROUGHT_MS)) ||
           (!is_being_moved(v) && is_held(s));
    stale = find_unlisted(s, held);
    if (stale != NULL)
        return retire(s, stale, "the others are enough");
    if (held)
        return TRAIT(WAITING);
    if (local_move_is_running(v) || (now.count < wanted && s->work_item->local.failures == 0 && move_locally(s, false) != NULL))
        return 0;
    if (now.count < wanted || (now.hosts < wanted && s->repair->round.many_hosts && why_no_replica(s) == NULL))
        return improve(s, &choice, &now);
    return trim(s, &now);
}

unsigned step_take(struct repair *r, struct work_item *c, const struct condition *v, struct stats_examples *blocked)
{
    struct step s = {r, c, v, c->volume_id, planner_speaker(r, blocked), blocked};

    if ((v->traits & TRAIT(CHANGING)) != 0 || abandon_stuck_backfill(&s) || unmanaged_repair_watch(r, v) ||
        reconfigure_is_pending(r, &c->reconfiguration, v))
        return TRAIT(CHANGING);
    if ((r->round.repair_stats.locked && planner_lock_covers(r, s.id)) || r->deps.self->draining || is_in_other_hands(&s))
        return 0;
    if (v->converting == CONVERTING_SETTING)
        return reconfigure_step(r, &c->reconfiguration, v, &s.blocked);
    local_move_watch(r, c, v);
    if (c->move.to != NULL && (v->traits & ~TRAIT(MOVING)) == 0)
        return follow_plan(&s);
    return decide(&s);
}
