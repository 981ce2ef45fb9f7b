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
static bool has_vanished(const struct condition *condition, const struct replica_view *replica)
{
    bool explained = replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_ABSENT && replica->report->why != NULL;

    return (replica->role == ROLE_EXPECTED || condition->unmanaged) && replica->heard && !replica->legacy && replica->missing &&
           (!replica->reported || explained);
}

static bool may_still_hold_lease(const struct condition *condition, const struct replica_view *replica)
{
    return condition->unmanaged && replica->role == ROLE_FULL && !replica->heard && !replica->fenced && !replica_is_lost(replica);
}

static bool is_expected(const struct step *s, const struct replica_view *replica)
{
    if (unmanaged_member_is_listed(s->volume, replica) || may_still_hold_lease(s->volume, replica))
        return true;
    bool is_lost = replica_is_lost(replica) && !replica->report->stalled && !condition_awaits_dir(s->volume, replica);

    if (is_lost || has_vanished(s->volume, replica) || replica->draining || replica->location == s->work_item->unfinished_location)
        return false;
    if (replica->away_ms != 0 && s->volume->full > 1 && waits(s, s->repair->mass_failure_ms, MASS_FAILURE_GUARD_MS))
        return true;
    if (replica->away_ms != 0)
        return waits(s, replica->away_ms, planned_stop_delay_ms(s->repair->deps.stops, replica->url, replica->away_ms));
    return waits(s, s->work_item->under_replicated_ms, s->repair->deps.self->options.repair_delay_ms);
}

/* Whether each replica that it lacks may still come by itself. */
static bool repair_can_wait(const struct step *s)
{
    const struct condition *condition = s->volume;
    uint32_t expected = 0, given_up = 0;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica_is_absent(replica) && is_expected(s, replica))
            expected++;
        else
            given_up += replica_is_absent(replica) || replica_is_lost(replica);
    }
    return condition->full + condition->backfilling + expected >= condition->set_view.wanted || (given_up == 0 && is_held(s));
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

static void check_retirement(const struct step *s, const struct replica_view *replica)
{
    const struct condition *condition = s->volume;
    struct choice others = {.volume = condition, .work_item = s->work_item, .without = replica->node};

    if (replica->role != ROLE_FULL || condition_is_unlisted(condition, replica))
        return;
    CHECK(condition_is_checked(condition) && condition->full >= condition->set_view.wanted);
    CHECK(choice_keep(&others).count >= condition->set_view.wanted ||
          (replica_view_is_unmovable(replica) && condition_has_sound_source(condition)));
}

static bool is_being_opened(const struct replica_view *replica)
{
    return !replica->heard || (replica->role == ROLE_OUTSIDE && replica->replica == NULL && !replica->missing);
}

/* Heartbeat and report come by two streams, and only both tell whether the controller takes in an operator's replica. */
static bool may_be_taken_in(const struct replica_view *replica)
{
    return replica->role == ROLE_OUTSIDE && !replica->legacy &&
           (!replica->reported || replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_BROUGHT);
}

/* After any retirement the set would no longer admit that replica. */
static bool has_joining_replica(const struct condition *condition)
{
    FOREACH_REPLICA (replica, &condition->set_view)
        if (condition_will_join(condition, replica))
            return true;
    return false;
}

static bool may_yet_report_watermark(const struct condition *condition, const struct replica_view *replica)
{
    return replica->role == ROLE_OUTSIDE && !replica->legacy && !condition->unmanaged &&
           replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_UNVERIFIED;
}

static bool must_postpone_retirement(const struct condition *condition, const struct replica_view *replica)
{
    return is_being_opened(replica) || may_be_taken_in(replica) || has_joining_replica(condition) ||
           may_yet_report_watermark(condition, replica);
}

static unsigned retire(const struct step *s, const struct replica_view *replica, const char *why)
{
    const char *keep = replica->role != ROLE_BACKFILLING ? condition_why_keep(s->volume, replica) : NULL;
    int rc;

    if (replica_waits_for_disk(replica))
        return 0;
    if (keep != NULL) {
        reportf(&s->blocked, "Volume %u keeps its replica on %s: %s. Inspect it; volume.delete of `weed shell` removes it.", s->id,
                replica->url, keep);
        return TRAIT(BLOCKED);
    }
    if (condition_is_needed_by_scrub(s->volume, replica)) {
        reportf(&s->blocked,
                "Volume %u keeps its replica on %s to repair corrupt records of another. If this persists, run `dfs scrub`.", s->id,
                replica->url);
        return TRAIT(BLOCKED);
    }
    if (must_postpone_retirement(s->volume, replica))
        return TRAIT(CHANGING);
    check_retirement(s, replica);
    rc = replica->legacy ? unmanaged_unmount(s->repair, s->work_item, replica->node)
                   : controller_retire(s->repair->deps.controller, s->id, replica->location);
    if (rc == 0 && s->work_item->retired_location != replica->location) {
        s->work_item->retired_location = replica->location;
        planner_note(s->repair, (struct event){EVENT_QUARANTINED, replica->url, s->id, 1, replica->legacy ? UNMOUNTED : why});
    }
    return TRAIT(CHANGING);
}

/* The members may come from a backup, or have corrupt records: then a backfill may bring what they lack. */
static bool backfill_may_be_source(const struct condition *condition)
{
    return condition->set_view.unverified || (condition->traits & TRAIT(CORRUPT)) != 0;
}

/* The fault may be the source's, and the stale replica the better one, so its files stay until the others are enough. */
static int end_backfill(const struct step *s, const struct replica_view *replica, bool stuck)
{
    const struct condition *condition = s->volume;
    bool kept = (condition->full < condition->set_view.wanted || backfill_may_be_source(condition)) &&
                (!stuck || replica->report->agreed_ns != 0);

    return (kept ? controller_abandon : controller_retire)(s->repair->deps.controller, s->id, replica->location);
}

/* Like a replica that is offline, one that waits for space is replaced only after the repair delay, and if another server can take
 * it.  A new replica that has turned out not to fit has nothing worth keeping. */
static bool may_wait_for_space(const struct step *s, const struct replica_view *replica)
{
    struct choice elsewhere = {.volume = s->volume, .work_item = s->work_item, .without = replica->node};
    struct placement goal;

    if (!replica_waits_for_space(replica) || replica->draining || s->volume->full >= s->volume->set_view.wanted ||
        (replica->node == s->work_item->asked && replica->report->agreed_ns == 0))
        return false;
    return waits(s, s->work_item->under_replicated_ms, s->repair->deps.self->options.repair_delay_ms) ||
           s->repair->round.searches++ >= SEARCHES_MAX || choice_target(s->repair, &elsewhere, &goal) == NULL;
}

static unsigned report_waiting_for_space(const struct step *s)
{
    FOREACH_REPLICA (replica, &s->volume->set_view) {
        if (replica_waits_for_space(replica)) {
            reportf(&s->blocked, "Volume %u has a stale replica on %s, which is low on space. It catches up when space is freed.",
                    s->id, replica->url);
            return TRAIT(BLOCKED);
        }
    }
    return 0;
}

/* A server that reaches the leader but not its peers stays in the set, and the volume rejects writes meanwhile. */
static bool is_unreachable_surplus(const struct step *s, const struct replica_view *replica)
{
    const struct condition *condition = s->volume;
    uint64_t progress_ms = s->work_item->progress_ms;

    return progress_ms != 0 && replica->timed_out_ms >= progress_ms + UNREACHABLE_MS &&
           condition->full >= condition->set_view.wanted && !replica->brought && !backfill_may_be_source(condition);
}

/* A backfilling replica that accepts no writes blocks those of the whole set, so this does not wait for any delay or lock. */
static bool abandon_stuck_backfill(const struct step *s)
{
    FOREACH_REPLICA (replica, &s->volume->set_view) {
        bool stuck = replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_STUCK &&
                     replica->report->generation == s->volume->set_view.set.generation;

        if (!replica_is_backfilling(replica))
            continue;
        bool unreachable = is_unreachable_surplus(s, replica);
        const char *why = stuck ? replica->report->why : unreachable ? "its peers cannot reach it" : "it made no progress";

        if (!stuck && !unreachable && planner_now_ms(s->repair) - replica->node->repair_node->progress_ms < STALL_MS)
            continue;
        if (may_wait_for_space(s, replica))
            continue;
        if (end_backfill(s, replica, stuck) == 0)
            planner_failed(s->repair, s->work_item, replica->node, why);
        return true;
    }
    return false;
}

static bool is_target_of_move(const struct step *s, const struct replica_view *backfilling)
{
    FOREACH_REPLICA (replica, &s->volume->set_view)
        if (replica->leaving && replica_serves(replica))
            return true;
    return backfilling->node == s->work_item->move.to;
}

/* `stay` has the servers that keep their replicas. */
static bool is_surplus(const struct step *s, const struct replica_view *replica, const struct placement *stay)
{
    if (replica_serves(replica))
        return !placement_has(stay->nodes, stay->count, replica->node) && s->volume->backfilling == 0;
    if (replica_is_backfilling(replica))
        return !is_target_of_move(s, replica) && !replica->brought && !backfill_may_be_source(s->volume);
    return replica_is_stray(replica);
}

/* Retires surplus replicas.  `best` also counts the backfilling ones. */
static unsigned trim(const struct step *s, const struct placement *best)
{
    const struct condition *condition = s->volume;
    struct choice choice = {.volume = condition, .work_item = s->work_item};
    struct placement stay = choice_keep(&choice);
    unsigned outcome = 0;

    if (stay.count < condition->set_view.wanted || placement_safer(best, &stay) || !condition_is_checked(condition))
        return 0;
    stay = choice_keep_after_move(&choice);
    FOREACH_REPLICA (replica, &condition->set_view) {
        if (!is_surplus(s, replica, &stay) || (outcome & TRAIT(CHANGING)) != 0)
            continue;
        CHECK(condition->full - replica_serves(replica) >= condition->set_view.wanted);
        if (condition_may_heal(condition, replica) &&
            s->work_item->retry_ms <= planner_now_ms(s->repair)) /* only members are asked for records */
            return begin_backfill_on(s, replica->node);
        outcome |= retire(s, replica, replica_is_lost(replica) ? replica->report->why : "the others are enough");
    }
    return outcome;
}

static bool listed_are_enough(const struct condition *condition)
{
    struct data_node *nodes[VIEW_REPLICAS_MAX];
    uint32_t count = 0;

    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica) && !condition_is_unlisted(condition, replica))
            nodes[count++] = replica->node;
    return count >= condition->set_view.wanted &&
           condition_place(condition, nodes, count, count).count == condition->set_view.wanted;
}

/* A replica that gets no writes and cannot be backfilled, or NULL.  With `held`, only one that is not part of an operator's
 * move. */
static const struct replica_view *find_unlisted(const struct step *s, bool held)
{
    const struct condition *condition = s->volume;

    FOREACH_REPLICA (replica, &condition->set_view) {
        bool due = !held || replica->node == s->work_item->asked ||
                   (replica->legacy && replica->role == ROLE_OUTSIDE && !replica->brought);

        if (due && (condition->legacy || replica->legacy) && condition_is_unlisted(condition, replica) &&
            listed_are_enough(condition))
            return replica;
    }
    return NULL;
}

/* For an unmanaged set that is complete without that member.  With a single wanted replica, the absent one may be the newer. */
static unsigned forget_absent_member(const struct step *s)
{
    FOREACH_REPLICA (replica, &s->volume->set_view) {
        if (replica->role != ROLE_FULL || replica_serves(replica) || is_expected(s, replica))
            continue;
        if (s->volume->set_view.wanted > 1 || replica->draining)
            return controller_abandon(s->repair->deps.controller, s->id, replica->location) == 0 ? TRAIT(CHANGING) : 0;
        reportf(&s->blocked,
                "Volume %u has a second replica on %s, which is offline and may be the newer one. Start that server, or "
                "see `dfs volume accept`.",
                s->id, replica->url);
        return TRAIT(BLOCKED);
    }
    return TRAIT(WAITING);
}

/* ---- adding a replica ---- */

static uint32_t target_dir(const struct step *s, const struct data_node *target)
{
    const struct repair_node *node = target->repair_node;

    if (target == s->work_item->move.to)
        return s->work_item->move.to_dir;
    return repair_node_best_dir(node, choice_disk_type(s->volume, node), s->volume->claim);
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
    struct controller *controller = s->repair->deps.controller;
    uint32_t leaving = t->target == m->to && m->is_named ? m->from_location : 0;

    if (!prepare_target(s, t->target, t->dir, s->volume->claim))
        return DFS_EBUSY;
    return controller_replace(controller, s->id, leaving, controller_location(controller, t->target, t->dir));
}

/* Whether the replica that the target of a backfill already has must make way for a new one. */
static bool must_retire_before_backfill(const struct condition *condition, const struct replica_view *there)
{
    if (rules_forbid_backfill(&condition->set_view))
        return false;
    if (there->disk_draining)
        return replica_is_in_the_way(there) && !condition_may_heal(condition, there);
    return replica_is_stray(there) && replica_is_lost(there);
}

static unsigned begin_backfill_on(const struct step *s, struct data_node *target)
{
    const struct condition *condition = s->volume;
    const struct replica_view *there = condition_replica_at(condition, target);
    struct controller *controller = s->repair->deps.controller;
    bool by_volume_copy = rules_forbid_backfill(&condition->set_view) || !target->keeps_sets;
    bool has_files = there != NULL && (there->replica != NULL || replica_is_stray(there));
    struct transfer t = {.target = target, .dir = DIR_NONE};
    int rc;

    if (!by_volume_copy)
        t.dir = has_files ? there->dir : target_dir(s, target);
    if (!transfer_admit(condition, s->work_item->urgency, &t))
        return 0;
    if (there != NULL && must_retire_before_backfill(condition, there)) {
        s->work_item->held_ms = 0; /* once that replica is quarantined, nothing else shows that there is none to wait for */
        return condition_is_checked(condition) ? retire(s, there, replica_is_lost(there) ? there->report->why : DISK_DRAINED) : 0;
    }
    if (by_volume_copy)
        rc = backfill_by_volume_copy(s, target);
    else if (has_files)
        rc = controller_backfill(controller, s->id, there->location);
    else
        rc = backfill_new_replica(s, &t);
    if (rc != 0)
        return 0;
    s->work_item->asked = target;
    s->work_item->asked_dir = t.dir;
    s->work_item->source = t.source;
    s->work_item->under_replicated =
        (condition->traits & TRAIT(UNDER_REPLICATED)) != 0 && condition->converting == CONVERTING_NOTHING;
    transfer_book(condition, &t, 0);
    CHECK(repair_node_load(target->repair_node, t.dir).in <= DISK_TRANSFERS_MAX);
    return TRAIT(BACKFILLING);
}

static struct data_node *search(const struct step *s, struct choice *choice, struct placement *goal)
{
    const struct condition *condition = s->volume;
    struct data_node *target = rules_forbid_backfill(&condition->set_view) ? NULL : choice_target(s->repair, choice, goal);

    s->repair->round.searches++;
    if (condition->converting != CONVERTING_NOTHING &&
        goal->count < condition->set_view.wanted) /* a conversion begins only if it can end */
        return NULL;
    if (target != NULL || !unmanaged_accepts_copy(s->repair, condition))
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
    const struct condition *condition = s->volume;
    uint64_t since_ms = s->work_item->under_replicated_ms;

    return (condition->traits & TRAIT(DEGRADED)) != 0 && condition->set_view.count == condition->full &&
           has_offline_server(s->repair) && waits(s, since_ms, longest_delay_ms(s->repair, since_ms));
}

/* ---- leaving a directory ---- */

/* Moves a draining member to another directory of its server.  Returns that member, also if it has to wait, or NULL.  The members
 * take turns, so that one whose moves fail does not hold up another. */
static const struct replica_view *move_locally(const struct step *s, bool any_type)
{
    const struct set_view *view = &s->volume->set_view;

    for (uint32_t i = 0; i < view->count; i++) {
        uint32_t at = (s->work_item->local.turn + i) % view->count;
        const struct replica_view *replica = &view->replicas[at];
        uint32_t dir = replica_serves(replica) && replica->draining ? local_move_target(s->volume, replica, any_type) : DIR_NONE;
        int rc = dir != DIR_NONE ? local_move_begin(s->repair, s->work_item, s->volume, replica, dir) : DFS_ENOSPC;

        if (rc == 0)
            s->work_item->local.turn = (uint8_t)(at + 1);
        if (rc == 0 || rc == DFS_EBUSY)
            return replica;
    }
    return NULL;
}

/* A member that cannot be read is retired, so that its peers can rebuild it in another directory of the same server. */
static unsigned give_up_unmovable(const struct step *s, bool any_type)
{
    const struct condition *condition = s->volume;

    if (condition->unmanaged || condition->full < condition->set_view.wanted || condition->set_view.wanted == 1 ||
        !condition_is_checked(condition) || !condition_has_sound_source(condition))
        return 0;
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica) && replica_view_is_unmovable(replica) &&
            local_move_target(condition, replica, any_type) != DIR_NONE)
            return retire(s, replica, replica->report->move_why);
    return 0;
}

/* For a volume whose draining member no other server can take.  Returns false if its own server cannot either. */
static bool stay_on_server(const struct step *s, unsigned *outcome)
{
    bool any_type = choice_allows_other_type(s->volume);

    *outcome = give_up_unmovable(s, any_type);
    if (*outcome != 0)
        return true;
    const struct replica_view *replica = move_locally(s, any_type);

    if (replica == NULL || s->work_item->local.failures < FAILURES_TOLD)
        return replica != NULL;
    reportf(&s->blocked, "Volume %u repeatedly fails to move to another disk of %s: %s. Its replica stays where it is.", s->id,
            replica->url,
            replica->move == MOVE_FAILED && replica->report->move_why != NULL ? replica->report->move_why
                                                                              : "that server's log says why");
    *outcome = TRAIT(BLOCKED);
    return true;
}

/* The second task of a move out of a set with a legacy replica.  The heartbeats may still list a leaver that was just deleted. */
static unsigned hand_over(const struct step *s, const struct replica_view *successor)
{
    const struct replica_view *leaver = unmanaged_leaver(s->volume);
    struct work_item *item = s->work_item;

    /* Each may have acknowledged changes that the other lacks, and neither sizes nor counts would show that. */
    if (s->volume->set_view.wanted == 1 && unmanaged_accepts_changes(leaver->replica)) {
        if (item->failures == 0 && item->retry_ms > planner_now_ms(s->repair)) /* a heartbeat may yet show the freeze */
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
        if (unmanaged_unmount(s->repair, item, leaver->node) == 0)
            planner_note(s->repair, (struct event){EVENT_QUARANTINED, leaver->url, s->id, 1, UNMOUNTED});
        return TRAIT(CHANGING);
    }
    if (item->retry_ms <= planner_now_ms(s->repair) || (item->failures == 0 && item->retired_location != leaver->location))
        return unmanaged_repair_begin(s->repair, s->volume, successor->node) == 0 ? TRAIT(CHANGING) : 0;
    if (item->failures < FAILURES_TOLD)
        return TRAIT(CHANGING);
    reportf(&s->blocked, "Volume %u repeatedly fails to move from %s to %s. The leader's log says why.", s->id, leaver->url,
            successor->url);
    return TRAIT(BLOCKED);
}

/* ---- choosing the step ---- */

static bool report_awaited_dir(const struct step *s)
{
    FOREACH_REPLICA (replica, &s->volume->set_view) {
        if (condition_awaits_dir(s->volume, replica)) {
            reportf(&s->blocked,
                    "Volume %u is not rebuilt on %s, because the data directory that it lacks may have the newest replica. Follow "
                    "the advice about that directory.",
                    s->id, replica->url);
            return true;
        }
    }
    return false;
}

static bool is_repair_or_drain(const struct condition *condition)
{
    return condition->converting == CONVERTING_NOTHING &&
           (condition_is_draining(condition) || condition->full < condition->set_view.wanted);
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
    struct work_item *item = s->work_item;
    struct placement goal = *now;
    struct data_node *target;
    unsigned outcome;

    if (why_no_replica(s) != NULL) {
        reportf(&s->blocked, "Volume %u is left as it is: %s.", s->id, why_no_replica(s));
        return TRAIT(BLOCKED);
    }
    if (item->failures >= FAILURES_TOLD && item->retry_ms > planner_now_ms(s->repair)) {
        reportf(&s->blocked, "Volume %u repeatedly fails to be replicated, most recently to %s.", s->id, item->failed->url);
        return TRAIT(BLOCKED);
    }
    if (item->retry_ms > planner_now_ms(s->repair) || s->repair->round.searches >= SEARCHES_MAX ||
        !transfers_have_source(s->volume, item->urgency))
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
        item->rest_rounds = 2 * s->repair->work_items.count / SEARCHES_MAX;
    return TRAIT(BLOCKED);
}

/* Returns why the planned move cannot begin, or NULL if it has begun or waits. */
static const char *begin_move(const struct step *s, unsigned *outcome)
{
    struct work_item *item = s->work_item;
    const struct repair_node *node = item->move.to->repair_node;
    const struct replica_view *from = set_view_replica(&s->volume->set_view, item->move.from_location);
    struct choice choice = {.volume = s->volume, .work_item = item, .any_disk_type = true}; /* the directory is chosen */
    int rc;

    if (from == NULL || !replica_serves(from) || local_move_is_running(s->volume))
        return NULL;
    if (!repair_node_is_open(node) || item->move.to_dir >= node->node->uuid_count)
        return "its server takes no data";
    if (item->move.is_named)
        pins_add(s->repair, item, controller_location(s->repair->deps.controller, item->move.to, item->move.to_dir));
    struct room_claim claim = from->node == item->move.to ? condition_file_claim(s->volume) : s->volume->claim;

    if (!repair_node_dir_has_room(node, item->move.to_dir, claim))
        return node->now.in + node->now.local_moves > 0 ? NULL : "there is no room";
    if (from->node == item->move.to) {
        rc = local_move_begin(s->repair, item, s->volume, from, item->move.to_dir);
        item->move.has_begun |= rc == 0;
        return rc == 0 || rc == DFS_EBUSY ? NULL : "its replica set or its server does not allow a move between disks";
    }
    if (why_no_replica(s) != NULL || !choice_allows(&choice, node))
        return why_no_replica(s) != NULL ? why_no_replica(s) : "that server cannot take a replica of it";
    *outcome = begin_backfill_on(s, item->move.to);
    item->move.has_begun |= (*outcome & TRAIT(BACKFILLING)) != 0;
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
static bool is_being_moved(const struct condition *condition)
{
    return condition_has_replica_in_the_way(condition) || (condition->traits & TRAIT(MOVING)) != 0;
}

static unsigned decide(const struct step *s)
{
    const struct condition *condition = s->volume;
    struct choice choice = {.volume = condition, .work_item = s->work_item, .with_backfills = true};
    struct placement now = choice_keep(&choice);
    uint32_t wanted = condition->set_view.wanted;
    const struct replica_view *stale;
    bool held;

    if (condition->full + condition->backfilling < wanted)
        return repair_can_wait(s) ? TRAIT(WAITING) : improve(s, &choice, &now);
    if (condition->full < wanted)
        return report_waiting_for_space(s);
    if (condition->unmanaged && condition->full < set_record_count(&condition->set_view.set, ROLE_FULL))
        return forget_absent_member(s);
    if (unmanaged_successor(condition) != NULL)
        return hand_over(s, unmanaged_successor(condition));
    held = (condition->brought && unmanaged_leaver(condition) == NULL && waits(s, s->work_item->held_ms, BROUGHT_MS)) ||
           (!is_being_moved(condition) && is_held(s));
    stale = find_unlisted(s, held);
    if (stale != NULL)
        return retire(s, stale, "the others are enough");
    if (held)
        return TRAIT(WAITING);
    if (local_move_is_running(condition) ||
        (now.count < wanted && s->work_item->local.failures == 0 && move_locally(s, false) != NULL))
        return 0;
    if (now.count < wanted || (now.hosts < wanted && s->repair->round.many_hosts && why_no_replica(s) == NULL))
        return improve(s, &choice, &now);
    return trim(s, &now);
}

unsigned step_take(struct repair *r, struct work_item *item, const struct condition *condition, struct stats_examples *blocked)
{
    struct step s = {r, item, condition, item->volume_id, planner_speaker(r, blocked), blocked};

    if ((condition->traits & TRAIT(CHANGING)) != 0 || abandon_stuck_backfill(&s) || unmanaged_repair_watch(r, condition) ||
        reconfigure_is_pending(r, &item->reconfiguration, condition))
        return TRAIT(CHANGING);
    if ((r->round.repair_stats.locked && planner_lock_covers(r, s.id)) || r->deps.self->draining || is_in_other_hands(&s))
        return 0;
    if (condition->converting == CONVERTING_SETTING)
        return reconfigure_step(r, &item->reconfiguration, condition, &s.blocked);
    local_move_watch(r, item, condition);
    if (item->move.to != NULL && (condition->traits & ~TRAIT(MOVING)) == 0)
        return follow_plan(&s);
    return decide(&s);
}
