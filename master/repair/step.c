/* Invariants:
 *   a listed member is retired only when the others are an exact placement, all there, and found equal;
 *   no copy is begun that would be the third into a server, or out of one. */
#include "master/repair/step.h"

#include "master/repair/choice.h"
#include "master/repair/loose_copy.h"
#include "master/sets/rules.h"
#include "needle/check.h"

/* Fills into a server that have all stood still for so long are given up. */
#define STALL_MS 900000u
/* Who brings a copy may be about to delete another; so long at least is left to them, whatever the repair delay. */
#define BROUGHT_MS 120000u
/* Searches for a target in one round.  Volumes that find none rest, so that all get their turn. */
#define SEARCHES_MAX 2000u
/* After so many copies in a row that failed, the status asks for an operator. */
#define FAILURES_TOLD 3u
#define UNMOUNTED "it is only unmounted; remove its files there once the others are scrubbed and sound"

struct step {
    struct repair *repair;
    struct concern *concern;
    const struct condition *volume;
    uint32_t id;
    struct reporter blocked;
};

static unsigned begin_copy(const struct step *s, struct data_node *target);

/* ---- waiting ---- */

/* Whether a wait that began at since_ms goes on. */
static bool waits(const struct step *s, uint64_t since_ms, uint64_t span_ms)
{
    struct census *census = &s->repair->round.census;
    uint64_t now_ms = planner_now_ms(s->repair), due_s;

    if (since_ms <= s->repair->hurry_ms || since_ms + span_ms <= now_ms)
        return false;
    due_s = s->blocked.now_s + (since_ms + span_ms - now_ms + 999) / 1000;
    census->due_s = census->due_s != 0 ? min_u64(census->due_s, due_s) : due_s;
    return true;
}

static bool is_held(const struct step *s)
{
    return waits(s, s->concern->held_ms, s->repair->master->options.repair_delay_ms);
}

/* Its server is there, and has not just unmounted it: it has the volume in another folder, knows nothing of it, or says why it is
 * absent. */
static bool has_vanished(const struct condition *v, const struct surveyed_copy *c)
{
    bool explained = c->report->state == DFS_PB__COPY_STATE__COPY_ABSENT && c->report->why != NULL;

    return (c->role == ROLE_AWAITED || v->loose) && c->heard && !c->foreign && c->missing && (!c->reported || explained);
}

static bool is_awaited(const struct step *s, const struct surveyed_copy *c)
{
    if (loose_copy_is_only_quiet(s->volume, c))
        return true;
    if (s->volume->loose && c->role == ROLE_FULL && !c->heard && !c->forfeit && !copy_is_lost(c)) /* its lease may still hold */
        return true;
    if ((copy_is_lost(c) && !c->report->stalled) || has_vanished(s->volume, c) || c->draining ||
        c->place == s->concern->unfilled_place)
        return false;
    if (c->away_ms != 0 && s->volume->full > 1 && waits(s, s->repair->braked_ms, BRAKE_MS))
        return true;
    return waits(s, c->away_ms != 0 ? c->away_ms : s->concern->lacking_ms, s->repair->master->options.repair_delay_ms);
}

/* Whether each copy that it lacks may still come by itself. */
static bool lack_can_wait(const struct step *s)
{
    const struct condition *v = s->volume;
    uint32_t awaited = 0, given_up = 0;

    SURVEY_EACH(c, &v->survey) {
        if (copy_is_absent(c) && is_awaited(s, c))
            awaited++;
        else
            given_up += copy_is_absent(c) || copy_is_lost(c);
    }
    return v->full + v->filling + awaited >= v->survey.wanted || (given_up == 0 && is_held(s));
}

/* It is being made or deleted, or an operator is configuring its copies one after the other. */
static bool is_in_other_hands(const struct step *s)
{
    const struct master_server *m = s->repair->master;
    const struct survey *survey = &s->volume->survey;

    if (agreed_plan(group_agreed(m->group), s->id) != NULL || job_on_volume(&m->jobs, survey->volume) != NULL)
        return true;
    SURVEY_EACH(c, survey)
        if (copy_serves(c) && replica_placement_to_byte(c->replica->placement) != survey->set.replication)
            return s->volume->full >= survey->wanted;
    return false;
}

/* ---- one copy less ---- */

static unsigned retire(const struct step *s, const struct surveyed_copy *c, const char *why)
{
    const char *keep = c->role != ROLE_FILLING ? condition_why_keep(s->volume, c) : NULL;
    int rc;

    if (c->report->disk_failed)
        return 0;
    if (keep != NULL) {
        reportf(&s->blocked, "Volume %u keeps its copy on %s: %s. Look at it; volume.delete of `weed shell` removes it.", s->id,
                c->url, keep);
        return TRAIT(BLOCKED);
    }
    if (!c->heard || (c->role == ROLE_OUTSIDE && c->replica == NULL && !c->missing)) /* its server is still opening it */
        return TRAIT(CHANGING);
    /* Heartbeat and report come by two streams, and only both tell whether the keeper takes in an operator's copy. */
    if (c->role == ROLE_OUTSIDE && !c->foreign && (!c->reported || c->report->state == DFS_PB__COPY_STATE__COPY_BROUGHT))
        return TRAIT(CHANGING);
    if (c->role == ROLE_OUTSIDE && !c->foreign && !s->volume->loose && c->report->state == DFS_PB__COPY_STATE__COPY_UNCHECKED)
        return TRAIT(CHANGING); /* its agreed cut may not be told yet */
    rc = c->foreign ? loose_copy_unmount(s->repair, s->concern, c->node)
                    : keeper_retire(s->repair->master->keeper, s->id, c->place);
    if (rc == 0 && s->concern->retired_place != c->place) {
        s->concern->retired_place = c->place;
        planner_note(s->repair, (struct event){EVENT_SET_ASIDE, c->url, s->id, 1, c->foreign ? UNMOUNTED : why});
    }
    return TRAIT(CHANGING);
}

/* The members may come from a backup, or have corrupt records: then a fill may bring what they lack. */
static bool filler_may_give(const struct condition *v)
{
    return v->survey.doubted || (v->traits & TRAIT(CORRUPT)) != 0;
}

/* The fault may be the source's, and an old copy the better one.  So it stays where it is until the others are enough. */
static int end_fill(const struct step *s, const struct surveyed_copy *c, bool stuck)
{
    const struct condition *v = s->volume;
    bool kept = (v->full < v->survey.wanted || filler_may_give(v)) && (!stuck || c->report->agreed_ns != 0);

    return (kept ? keeper_give_up : keeper_retire)(s->repair->master->keeper, s->id, c->place);
}

/* A filler that takes no writes holds up those of the whole set, so this waits for nobody. */
static bool give_up_stuck_filler(const struct step *s)
{
    SURVEY_EACH(c, &s->volume->survey) {
        bool stuck = c->report->state == DFS_PB__COPY_STATE__COPY_STUCK &&
                     c->report->generation == s->volume->survey.set.generation;

        if (!copy_fills(c) || (!stuck && planner_now_ms(s->repair) - c->node->depot->progress_ms < STALL_MS))
            continue;
        if (end_fill(s, c, stuck) == 0)
            planner_failed(s->repair, s->concern, c->node, stuck ? c->report->why : "it made no progress");
        return true;
    }
    return false;
}

/* `best` counts the fillers too. */
static unsigned trim(const struct step *s, const struct placement *best)
{
    const struct condition *v = s->volume;
    struct placement stay = choice_keep(&(struct choice){.volume = v, .concern = s->concern});
    unsigned outcome = 0;

    if (stay.count < v->survey.wanted || placement_safer(best, &stay) || !condition_is_checked(v))
        return 0;
    SURVEY_EACH(c, &v->survey) {
        bool spare = copy_serves(c) ? !placement_has(stay.nodes, stay.count, c->node) && v->filling == 0
                     : copy_fills(c) ? c->node != s->concern->to && !c->brought && !filler_may_give(v)
                                     : copy_strays(c);

        if (!spare || (outcome & TRAIT(CHANGING)) != 0)
            continue;
        CHECK(v->full - copy_serves(c) >= v->survey.wanted);
        if (condition_may_heal(v, c) && s->concern->retry_ms <= planner_now_ms(s->repair)) /* only members are asked for records */
            return begin_copy(s, c->node);
        outcome |= retire(s, c, copy_is_lost(c) ? c->report->why : "the others are enough");
    }
    return outcome;
}

static bool listed_are_enough(const struct condition *v)
{
    struct data_node *nodes[SURVEY_COPIES_MAX];
    uint32_t count = 0;

    SURVEY_EACH(c, &v->survey)
        if (copy_serves(c) && !condition_is_unlisted(v, c))
            nodes[count++] = c->node;
    return count >= v->survey.wanted && placement_best(v->rp, nodes, count, count).count == v->survey.wanted;
}

/* A copy that gets no writes and cannot be filled, or NULL.  `held`: only one that is surely not part of an operator's move. */
static const struct surveyed_copy *find_left_behind(const struct step *s, bool held)
{
    const struct condition *v = s->volume;

    SURVEY_EACH(c, &v->survey) {
        bool due = !held || c->node == s->concern->asked || (c->foreign && c->role == ROLE_OUTSIDE && !c->brought);

        if (due && (v->foreign || c->foreign) && condition_is_unlisted(v, c) && listed_are_enough(v))
            return c;
    }
    return NULL;
}

/* Of a loose set that is whole without it.  Where one copy is all that a write needs, the absent one may be the newer. */
static unsigned forget_absent_member(const struct step *s)
{
    SURVEY_EACH(c, &s->volume->survey) {
        if (c->role != ROLE_FULL || copy_serves(c) || is_awaited(s, c))
            continue;
        if (s->volume->survey.wanted > 1 || c->draining)
            return keeper_give_up(s->repair->master->keeper, s->id, c->place) == 0 ? TRAIT(CHANGING) : 0;
        reportf(&s->blocked, "Volume %u has a second copy on %s, which is away and may be the newer: see `dfs volume accept`.",
                s->id, c->url);
        return TRAIT(BLOCKED);
    }
    return TRAIT(WAITING);
}

/* ---- one copy more ---- */

static bool sources_are_free(const struct condition *v)
{
    SURVEY_EACH(c, &v->survey)
        if (copy_serves(c) && c->node->depot->now.out >= DEPOT_COPIES_AT_ONCE)
            return false;
    return true;
}

/* A balance keeps the replica that it moves on its disk type, also in a volume that spans several. */
static uint8_t target_disk_type(const struct step *s, const struct data_node *target)
{
    const struct surveyed_copy *moved = target == s->concern->to ? condition_copy_at(s->volume, s->concern->from) : NULL;

    return moved != NULL && moved->replica != NULL ? moved->replica->disk_type : choice_disk_type(s->volume, target->depot);
}

static unsigned begin_copy(const struct step *s, struct data_node *target)
{
    const struct condition *v = s->volume;
    const struct surveyed_copy *there = condition_copy_at(v, target);
    struct keeper *k = s->repair->master->keeper;
    int rc;

    if (target->depot->now.in >= DEPOT_COPIES_AT_ONCE || !sources_are_free(v))
        return 0;
    if (there != NULL && copy_strays(there) && copy_is_lost(there) && !rules_bar_a_fill(&v->survey)) {
        s->concern->held_ms = 0; /* once that copy is aside, nothing else says that there is none to wait for */
        return condition_is_checked(v) ? retire(s, there, there->report->why) : 0;
    }
    if (rules_bar_a_fill(&v->survey) || !target->keeps_sets)
        rc = loose_copy_begin(s->repair, v, target);
    else if (there != NULL && (there->replica != NULL || copy_strays(there)))
        rc = keeper_fill(k, s->id, there->place);
    else
        rc = keeper_fill(k, s->id, keeper_place(k, target, depot_best_folder(target->depot, target_disk_type(s, target))));
    if (rc != 0)
        return 0;
    s->concern->asked = target;
    s->concern->lacking = v->full < v->survey.wanted;
    planner_book(v, target, 0);
    return TRAIT(FILLING);
}

static struct data_node *search(const struct step *s, struct choice *choice, struct placement *goal)
{
    const struct condition *v = s->volume;
    struct data_node *target = rules_bar_a_fill(&v->survey) ? NULL : choice_target(s->repair, choice, goal);

    s->repair->round.searches++;
    if (target != NULL || !loose_copy_is_safe(s->repair, v))
        return target;
    choice->by_volume_copy = true;
    return choice_target(s->repair, choice, goal);
}

static const char *why_no_copy(const struct step *s)
{
    if ((s->volume->survey.set.flags & SET_IS_UNSURE) != 0)
        return "the masters' log was lost, and a server that is away may know more. Start it, or use `dfs volume accept`";
    if (s->volume->foreign && !loose_copy_is_safe(s->repair, s->volume))
        return "it has a copy on a server of SeaweedFS or an older dfs. Use volume.fix.replication or volume.move of `weed shell`";
    return NULL;
}

/* `now` has too few copies, or two on one host. */
static unsigned improve(const struct step *s, struct choice *choice, const struct placement *now)
{
    bool exact = now->count == s->volume->survey.wanted;
    struct concern *c = s->concern;
    struct placement goal = *now;
    struct data_node *target;

    if (why_no_copy(s) != NULL) {
        reportf(&s->blocked, "Volume %u is left as it is: %s.", s->id, why_no_copy(s));
        return TRAIT(BLOCKED);
    }
    if (c->failures >= FAILURES_TOLD && c->retry_ms > planner_now_ms(s->repair)) {
        reportf(&s->blocked, "Volume %u fails to be copied again and again, last to %s.", s->id, c->failed->url);
        return TRAIT(BLOCKED);
    }
    if (c->retry_ms > planner_now_ms(s->repair) || s->repair->round.searches >= SEARCHES_MAX || !sources_are_free(s->volume))
        return TRAIT(CHANGING);
    target = search(s, choice, &goal);
    if (target != NULL)
        return begin_copy(s, target) | (exact ? TRAIT(MISPLACED) : 0);
    if (exact)
        return trim(s, now);
    if (s->repair->round.census.blocked.count < CENSUS_EXAMPLES_MAX)
        choice_say_missing(s->repair, choice, &goal, &s->blocked);
    else
        c->rest_rounds = 2 * s->repair->docket.count / SEARCHES_MAX;
    return TRAIT(BLOCKED);
}

static unsigned begin_move(const struct step *s, const struct choice *choice)
{
    struct concern *c = s->concern;

    if (why_no_copy(s) == NULL && choice_allows(choice, c->to->depot))
        return begin_copy(s, c->to);
    c->from = c->to = NULL;
    return 0;
}

static unsigned decide(const struct step *s)
{
    const struct condition *v = s->volume;
    struct choice choice = {.volume = v, .concern = s->concern, .with_fillers = true};
    struct placement now = choice_keep(&choice);
    uint32_t wanted = v->survey.wanted;
    const struct surveyed_copy *behind;
    bool held;

    if (v->full + v->filling < wanted)
        return lack_can_wait(s) ? TRAIT(WAITING) : improve(s, &choice, &now);
    if (v->full < wanted)
        return 0;
    if (v->loose && v->full < agreed_set_count(&v->survey.set, ROLE_FULL))
        return forget_absent_member(s);
    held = (v->brought && waits(s, s->concern->held_ms, BROUGHT_MS)) || ((v->traits & TRAIT(MOVING)) == 0 && is_held(s));
    behind = find_left_behind(s, held);
    if (behind != NULL)
        return retire(s, behind, "the others are enough");
    if (held)
        return TRAIT(WAITING);
    if (now.count < wanted || (now.hosts < wanted && s->repair->round.many_hosts && why_no_copy(s) == NULL))
        return improve(s, &choice, &now);
    return trim(s, &now);
}

unsigned step_take(struct repair *r, struct concern *c, const struct condition *v)
{
    struct step s = {r, c, v, c->volume_id, planner_speaker(r, &r->round.census.blocked)};

    if ((v->traits & TRAIT(CHANGING)) != 0 || give_up_stuck_filler(&s) || loose_copy_watch(r, v))
        return TRAIT(CHANGING);
    if (r->round.census.locked || r->master->draining || is_in_other_hands(&s))
        return 0;
    if (c->to != NULL && v->traits == 0)
        return begin_move(&s, &(struct choice){.volume = v, .concern = c});
    return decide(&s);
}
