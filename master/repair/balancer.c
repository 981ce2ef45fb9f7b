/* Starts, pauses and ends the runs of a balance. */
#include "master/repair/balancer.h"

#include <math.h>

#include "master/base/planned_stops.h"
#include "net/health/advice.h"
#include "net/sys/log.h"

/* An automatic run starts only if a target is less than this share as full as its source.  That is below
 * BALANCE_EVEN_SHARE, at which a run ends, so the next few writes start no further one. */
#define START_SHARE         0.85
/* Its first plan must also move two full volumes, or a twentieth of a server if that is less, and some MiB. */
#define GAIN_VOLUMES        2u
#define GAIN_SERVER_DIVISOR 20u
#define GAIN_BYTES_MIN      (16u << 20)
/* The status advises automatic balancing from this part of that gain on. */
#define ADVICE_GAIN_DIVISOR 4u
/* Without a run, the cluster is reviewed so often, and more rarely if a plan takes much work. */
#define REVIEW_MS           5000u
#define REVIEW_MS_PER_LOOK  10u
/* The pause after a run that has ended although moves were left. */
#define REST_MS             600000u
/* A run ends after so many plans that were neither cut short nor interrupted, because clients may keep unbalancing. */
#define WHOLE_PLANS_MAX     12u
/* A plan waits for heartbeats that show the last moves, and for a limited time for other changes of replica sets. */
#define HEARTBEAT_SLACK_MS  500u
#define QUIET_WAIT_MS       30000u
#define PROPOSE_AGAIN_MS    2000u
/* After this long a requested run continues beside a repair, which still gets each free transfer first. */
#define REQUESTED_PAUSE_MS  900000u

static const struct fsm_balance *stored(const struct repair *r)
{
    return &raft_cluster_fsm(r->deps.raft)->balance;
}

/* A single server has no planner at work until it first moves a replica. */
static enum balance_run run_of(const struct repair *r)
{
    return r->leader_epoch != 0 ? r->balancer.run : stored(r)->run;
}

bool balancer_is_running(const struct repair *r)
{
    return r->balancer.run == BALANCE_RUN_AUTOMATIC || r->balancer.run == BALANCE_RUN_REQUESTED;
}

bool balancer_is_active(const struct repair *r)
{
    return balancer_is_running(r) && r->balancer.pause == NULL && !r->balancer.is_even;
}

bool balancer_is_automatic(const struct repair *r)
{
    return stored(r)->mode == BALANCE_MODE_ON && run_of(r) != BALANCE_RUN_CANCELLED;
}

bool balancer_keeps(const struct repair *r, const struct planned_move *m)
{
    return r->balancer.has_plan || (m->has_begun && r->balancer.run != BALANCE_RUN_CANCELLED);
}

int balancer_save(struct repair *r, raft_done_fn *done, void *arg)
{
    r->balancer.save_again_ms = planner_now_ms(r) + PROPOSE_AGAIN_MS;
    return raft_cluster_propose(r->deps.raft, &ENTRY_BALANCE(BALANCE_FIELD_RUN, r->balancer.run), done, arg);
}

/* ---- pauses ---- */

/* A blocked repair does not count: it may need the room that a balance makes. */
static bool is_repairing(const struct repair *r)
{
    return r->repair_stats.due_repairs > 0 || r->shards->is_repairing(r->coding);
}

static bool has_server_in_maintenance(const struct repair *r)
{
    struct planned_stop stop;
    uint32_t cursor = 0;

    if (planned_stops_next(r->deps.stops, &cursor, &stop))
        return true;
    TOPOLOGY_FOREACH_NODE (n, r->deps.topology)
        if (n->up && n->maintenance && !n->draining)
            return true;
    return false;
}

/* Returns a static text, or NULL.  A script may be waiting for a requested run, so that one pauses only for a repair,
 * and for a limited time. */
static const char *why_pause(const struct repair *r)
{
    const struct repair_stats *c = &r->repair_stats;
    bool is_requested = r->balancer.run == BALANCE_RUN_REQUESTED;
    bool has_waited = planner_now_ms(r) - r->balancer.healthy_ms >= REQUESTED_PAUSE_MS;

    if (is_repairing(r) && !(is_requested && has_waited))
        return "replicas or shards are missing";
    if (is_requested)
        return NULL;
    if (c->with[TRAIT_UNAVAILABLE] > 0)
        return "volumes are unavailable";
    if (c->due_drains > 0)
        return "a server or a disk is being drained";
    if (c->locked)
        return "`weed shell` holds its lock";
    return has_server_in_maintenance(r) ? "a server is in maintenance" : NULL;
}

/* The moves that have begun continue. */
static void drop_plan(struct repair *r)
{
    struct balancer *b = &r->balancer;

    if (b->has_plan)
        planner_wake(r);
    b->has_plan = b->is_even = b->moves_shards = false;
    r->shards->set(r->coding, false);
}

static void update_pause(struct repair *r)
{
    struct balancer *b = &r->balancer;
    uint64_t now_ms = planner_now_ms(r);

    if (!is_repairing(r))
        b->healthy_ms = now_ms;
    b->pause = why_pause(r);
    if (b->pause != NULL || r->round.servers_changed) {
        b->disturbed_ms = now_ms;
        b->review_ms = b->uneven_ms = 0;
        drop_plan(r);
    }
    bool is_calm = now_ms - b->disturbed_ms >= r->deps.self->options.balance_delay_ms;

    if (b->pause == NULL && b->run == BALANCE_RUN_AUTOMATIC && !is_calm)
        b->pause = "it waits for -balanceDelay";
}

/* ---- a run ---- */

static void set_run(struct repair *r, enum balance_run run)
{
    r->balancer.run = run;
    r->balancer.save_again_ms = 0;
}

static void begin_run(struct repair *r, enum balance_run run)
{
    struct balancer *b = &r->balancer;

    set_run(r, run);
    b->failures = b->whole_plans = 0;
    b->is_even = b->is_given_up = false;
    log_info("%s balance has begun", run == BALANCE_RUN_AUTOMATIC ? "an automatic" : "a requested");
}

static void end_run(struct repair *r, enum balance_run outcome)
{
    struct balancer *b = &r->balancer;

    set_run(r, outcome);
    drop_plan(r);
    b->uneven_ms = 0;
    b->review_ms = planner_now_ms(r) + (b->is_given_up || b->failures > 0 ? REST_MS : REVIEW_MS);
    if (outcome == BALANCE_RUN_CANCELLED)
        log_info("the balance was cancelled");
    else
        log_info("the balance has ended, with %s", phrase_count(b->failures, "failed move", "failed moves").text);
}

static void take_plan(struct repair *r, const struct balance_plan *p)
{
    struct balancer *b = &r->balancer;

    for (const struct balance_move *m = p->moves; m < p->moves + p->count; m++) {
        struct work_item *item = planner_touch(r, m->volume_id);

        if (item != NULL && !item->move.is_named && !item->move.has_begun)
            planner_plan_move(r, item, m->from, m->from_dir, m->to, m->to_dir);
    }
    b->has_plan = b->is_fresh = p->count > 0;
    b->is_even = p->count == 0;
    b->is_plan_whole = !p->cut_short;
    b->backfilled_bytes = r->backfilled_bytes;
}

/* Whether a new plan would see where all replicas are. */
static bool may_plan(struct repair *r)
{
    const uint32_t *with = r->repair_stats.with;
    uint64_t heartbeat_ms = r->deps.self->options.pulse_s * 1000ull + HEARTBEAT_SLACK_MS;
    uint64_t idle_ms = planner_now_ms(r) - r->balancer.busy_ms;
    uint32_t changes = with[TRAIT_BACKFILLING] + with[TRAIT_CHANGING] + with[TRAIT_UNVERIFIED];

    if (idle_ms < heartbeat_ms)
        return false;
    return idle_ms >= heartbeat_ms + QUIET_WAIT_MS || (changes == 0 && balance_find_newcomer(r) == NULL);
}

static void plan_again(struct repair *r)
{
    struct balancer *b = &r->balancer;
    struct balance_plan plan;

    b->whole_plans += b->has_plan && b->is_plan_whole;
    b->is_given_up = (b->has_plan && r->backfilled_bytes == b->backfilled_bytes) || b->whole_plans >= WHOLE_PLANS_MAX;
    if (b->is_given_up) {
        b->is_even = true;
        return;
    }
    balance_plan(r, b->run == BALANCE_RUN_AUTOMATIC, &plan);
    take_plan(r, &plan);
}

static void move_shards(struct repair *r)
{
    if (!r->balancer.moves_shards)
        r->shards->set(r->coding, true);
    r->balancer.moves_shards = true;
}

static void continue_run(struct repair *r, bool has_moves)
{
    move_shards(r);
    if (!r->balancer.is_even && !has_moves && may_plan(r))
        plan_again(r);
    if (r->balancer.is_even && !r->shards->is_on(r->coding))
        end_run(r, BALANCE_RUN_NONE);
}

/* ---- without a run ---- */

static double least_gain_bytes(const struct repair *r)
{
    const struct repair_nodes *ds = &r->repair_nodes;
    double bytes = GAIN_VOLUMES * (double)r->deps.self->options.volume_size_limit_bytes, largest_bytes = 0;

    for (uint32_t i = 0; i < ds->count; i++)
        if (repair_node_is_open(ds->all[i]))
            largest_bytes = fmax(largest_bytes, repair_node_capacity(ds->all[i], DISK_TYPE_ANY));
    return fmax(fmin(bytes, largest_bytes / GAIN_SERVER_DIVISOR), GAIN_BYTES_MIN);
}

static void review(struct repair *r)
{
    struct balancer *b = &r->balancer;
    uint64_t now_ms = planner_now_ms(r), delay_ms = r->deps.self->options.balance_delay_ms;
    struct balance_plan plan;

    balance_plan(r, true, &plan);
    struct shard_trial shards = r->shards->try_plan(r->coding);
    double bytes = (double)(plan.least_share < START_SHARE ? plan.bytes : 0) + (double)shards.bytes;
    double gains = bytes / least_gain_bytes(r);

    if (plan.count == BALANCE_MOVES_MAX && plan.least_share < START_SHARE) /* the volumes are small, but many */
        gains = fmax(gains, bytes / GAIN_BYTES_MIN);
    b->review_ms = now_ms + REVIEW_MS + (uint64_t)(plan.looks + shards.looks) * REVIEW_MS_PER_LOOK;
    b->is_advised = gains * ADVICE_GAIN_DIVISOR >= 1;
    if (gains < 1 || !balancer_is_automatic(r)) {
        b->uneven_ms = 0;
        return;
    }
    if (b->uneven_ms == 0)
        b->uneven_ms = now_ms;
    if (now_ms - b->uneven_ms < delay_ms) {
        b->review_ms = b->uneven_ms + delay_ms;
        return;
    }
    begin_run(r, BALANCE_RUN_AUTOMATIC);
    take_plan(r, &plan);
}

static bool is_review_due(struct repair *r)
{
    if (stored(r)->mode == BALANCE_MODE_OFF || r->balancer.pause != NULL || planner_now_ms(r) < r->balancer.review_ms)
        return false;
    return may_plan(r) && r->shards->can_plan(r->coding);
}

/* ---- for the planner and the operator ---- */

void balancer_init(struct repair *r)
{
    struct balancer *b = &r->balancer;

    *b = (struct balancer){.run = stored(r)->run, .busy_ms = planner_now_ms(r)};
    b->healthy_ms = planner_now_ms(r);
}

void balancer_go_on(struct repair *r)
{
    struct balancer *b = &r->balancer;
    bool has_moves = b->is_fresh || r->repair_stats.balance_moves > 0 || r->round.local_moves > 0;

    b->is_fresh = false;
    if (b->run == BALANCE_RUN_AUTOMATIC && !balancer_is_automatic(r))
        end_run(r, BALANCE_RUN_NONE);
    update_pause(r);
    if (has_moves || (b->pause != NULL && r->repair_stats.with[TRAIT_BACKFILLING] > 0))
        b->busy_ms = planner_now_ms(r);
    if (balancer_is_running(r) && b->pause == NULL)
        continue_run(r, has_moves);
    else if (!balancer_is_running(r) && is_review_due(r))
        review(r);
    if (b->run != stored(r)->run && planner_now_ms(r) >= b->save_again_ms)
        (void)balancer_save(r, NULL, NULL);
    r->repair_stats.balance_pause = balancer_is_running(r) ? b->pause : NULL;
    r->repair_stats.advises_balance =
        b->is_advised && !balancer_is_running(r) && !balancer_is_automatic(r) && stored(r)->mode != BALANCE_MODE_OFF;
    r->repair_stats.is_balance_unset = stored(r)->mode == BALANCE_MODE_UNSET && r->deps.topology->node_count > 1;
}

void balancer_request(struct repair *r, const struct balance_plan *plan)
{
    struct balancer *b = &r->balancer;

    if (plan != NULL && plan->count == 0 && raft_cluster_fsm(r->deps.raft)->shards.count == 0) {
        set_run(r, BALANCE_RUN_NONE);
        b->failures = 0;
        return;
    }
    if (balancer_is_running(r))
        set_run(r, BALANCE_RUN_REQUESTED);
    else
        begin_run(r, BALANCE_RUN_REQUESTED);
    b->is_advised = false;
    b->pause = why_pause(r);
    if (plan != NULL && b->pause == NULL) {
        take_plan(r, plan);
        move_shards(r);
    }
    planner_wake(r);
}

void balancer_cancel(struct repair *r)
{
    if (balancer_is_running(r))
        end_run(r, BALANCE_RUN_CANCELLED);
    planner_wake(r);
}

void balancer_note_mode(struct repair *r)
{
    if (r->balancer.run == BALANCE_RUN_CANCELLED && stored(r)->run == BALANCE_RUN_NONE)
        set_run(r, BALANCE_RUN_NONE);
    r->balancer.review_ms = 0;
    planner_wake(r);
}

void balancer_say_run(const struct repair *r, const struct reporter *reporter)
{
    const struct balancer *b = &r->balancer;
    const struct repair_stats *c = &r->repair_stats;

    if (b->run == BALANCE_RUN_CANCELLED)
        reportf(reporter, "The balance was cancelled.");
    else if (!balancer_is_running(r) && b->failures > 0)
        reportf(reporter, "The balance has ended, but %s failed: see `dfs cluster status`.",
                phrase_count(b->failures, "move", "moves").text);
    else if (!balancer_is_running(r))
        reportf(reporter, "The balance is complete.");
    else if (b->pause != NULL)
        reportf(reporter, "The balance is paused, because %s.", b->pause);
    else if (b->is_even)
        reportf(reporter, "The balance is moving shards.");
    else if (c->balance_moves == 0)
        reportf(reporter, "The balance is in progress.");
    else
        reportf(reporter, "%s in the balance%s%s.", phrase_count(c->balance_moves, "move remains", "moves remain").text,
                b->is_plan_whole ? "" : ", and more will be planned", c->locked ? "; it waits for the lock of `weed shell`" : "");
}

void balancer_say_mode(const struct repair *r, const struct reporter *reporter)
{
    const char *master = r->deps.self->address;

    if (balancer_is_automatic(r))
        reportf(reporter, "Automatic balancing is on.");
    else
        reportf(reporter, "Automatic balancing is %s. To turn it on: %s",
                stored(r)->mode == BALANCE_MODE_ON ? "suspended since a balance was cancelled" : "off",
                advice_command("dfs balance -auto on -master %s", master).text);
    if (stored(r)->pins.count > 0)
        reportf(reporter, "No balance moves the %s that an operator has moved. To allow that: %s",
                phrase_count(stored(r)->pins.count, "volume", "volumes").text,
                advice_command("dfs balance -unpin -master %s", master).text);
}
