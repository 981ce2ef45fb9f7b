/* The planner's rounds: count, then act on the most urgent first, in slices between which the loop serves others. */
#include "master/repair/repair.h"

#include <stdlib.h>
#include <string.h>

#include "master/base/admin_lock.h"
#include "master/base/registration_queue.h"
#include "master/lookup/lookup.h"
#include "master/repair/balancer.h"
#include "master/repair/claims.h"
#include "master/repair/conversion.h"
#include "master/repair/count.h"
#include "master/repair/lost_tails.h"
#include "master/repair/pins.h"
#include "master/repair/step.h"
#include "master/repair/unmanaged_repair.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/verify.h"
#include "net/sys/clock.h"

#define SLICE_NS 1000000u
#define BETWEEN_SLICES_MS 1u
#define IDLE_MS 500u
#define GATHER_MS 5000u
#define GATHER_POLL_MS 20u
#define WHOLE_EVERY_MS 600000u
#define RATE_AFTER_MS 1000u
/* With more touches between two rounds all volumes are counted, which needs no work item for the healthy ones. */
#define TOUCHES_MAX 16384u
/* A longer work queue is verified only after each round, because that would take longer than a slice. */
#define VERIFIED_ITEMS_MAX 1000u

/* ---- notifications from the controller ---- */

static void on_touched(void *arg, uint32_t volume_id)
{
    struct repair *r = arg;

    if (r->leader_epoch == 0)
        return;
    if (id_table_find(&r->work_items, volume_id) != NULL || r->round.touches++ < TOUCHES_MAX) {
        planner_touch(r, volume_id);
    } else {
        r->whole_ms = 0;
        planner_wake(r);
    }
}

static bool is_well(struct repair *r, uint32_t volume_id)
{
    struct condition v;

    return planner_look(r, volume_id, &v) && (v.traits & ~TRAIT(UNVERIFIED)) == 0;
}

/* Returns the bytes that were copied. */
static uint64_t note_copied(struct repair *r, uint32_t volume_id, const char *url)
{
    const struct topo_volume *v = topology_find(r->deps.topology, volume_id);
    struct repair_node *d = repair_nodes_at(&r->repair_nodes, url);
    uint64_t bytes = 0;

    for (uint32_t i = 0; v != NULL && i < v->replica_count; i++)
        bytes = max_u64(bytes, replica_weight(&v->replicas[i]));
    if (d != NULL)
        repair_node_note_copied(d, bytes, planner_now_ms(r));
    return bytes;
}

static void note_backfilled(struct repair *r, struct work_item *c, const char *url)
{
    uint64_t bytes = note_copied(r, c->volume_id, url);
    bool planned = c->planned > 0;
    struct repair_node *d = repair_nodes_at(&r->repair_nodes, url);

    if (d != NULL)
        d->progress_ms = planner_now_ms(r);
    if (planned)
        r->backfilled_bytes += bytes;
    c->failures = 0;
    planner_note(r, (struct event){!planned              ? EVENT_CAUGHT_UP
                                   : c->under_replicated ? EVENT_MADE
                                   : c->converting       ? EVENT_CONVERTED
                                                         : EVENT_MOVED,
                                   url, c->volume_id, 1, NULL});
}

static void note_moved_locally(struct repair *r, struct work_item *c, const char *url)
{
    r->backfilled_bytes += note_copied(r, c->volume_id, url);
    c->local.failures = 0;
    planner_note(r, (struct event){EVENT_MOVED, url, c->volume_id, 1, NULL});
}

/* At once: by the next round the replica may be backfilling, and its reason gone. */
static void note_stepped_down(struct repair *r, uint32_t volume_id, uint32_t location, const char *url)
{
    struct condition v;
    const struct replica_view *c = planner_look(r, volume_id, &v) ? set_view_replica(&v.set_view, location) : NULL;

    planner_note(r, (struct event){EVENT_STEPPED_DOWN, url, volume_id, 1, c != NULL ? c->report->why : NULL});
}

static void on_changed(void *arg, uint32_t volume_id, uint32_t location, enum replica_role from, enum replica_role to,
                       enum set_cause cause)
{
    struct repair *r = arg;
    bool matters = r->leader_epoch != 0 && !(cause == CAUSE_DISCOVERED && from == ROLE_OUTSIDE && is_well(r, volume_id));
    struct work_item *c = matters ? planner_touch(r, volume_id) : NULL;
    const char *url = raft_cluster_fsm(r->deps.raft)->locations[location - 1].server;

    if (c == NULL)
        return;
    if (cause == CAUSE_DISCOVERED || cause == CAUSE_DELETED || cause == CAUSE_BROUGHT)
        c->held_ms = planner_now_ms(r);
    else if (cause == CAUSE_CREATED_DEGRADED)
        c->held_ms = 0;
    else if (cause == CAUSE_PLANNED && to == ROLE_BACKFILLING)
        c->planned++;
    else if (cause == CAUSE_BACKFILLED && to == ROLE_FULL)
        note_backfilled(r, c, url);
    else if (cause == CAUSE_MOVED && to == ROLE_FULL)
        note_moved_locally(r, c, url);
    else if (cause == CAUSE_STEPPED_DOWN && from == ROLE_FULL)
        note_stepped_down(r, volume_id, location, url);
    else if (cause == CAUSE_ACCEPTED && to == ROLE_FULL)
        planner_note(r, (struct event){EVENT_ACCEPTED, url, volume_id, 1, NULL});
    if (from == ROLE_BACKFILLING && c->planned > 0) {
        c->planned--;
        c->unfinished_location = to == ROLE_EXPECTED ? location : 0;
    }
}

static uint32_t on_source(void *arg, uint32_t volume_id)
{
    const struct repair *r = arg;
    const struct work_item *c = id_table_find(&r->work_items, volume_id);

    return c != NULL ? c->source : 0;
}

/* ---- a round ---- */

static void begin_round(struct repair *r)
{
    const struct admin_lock *lock = admin_lock_find(r->deps.locks, "shell", false);

    r->round = (struct round){.phase = ROUND_COUNTING, .urgency = 1, .repair_stats.locked = lock != NULL};
    r->woken = false;
    r->round.unavailable.is_complete = true;
    r->round.repair_stats.began_ms = planner_now_ms(r);
    memcpy(r->round.repair_stats.master, r->deps.self->address, sizeof r->round.repair_stats.master);
    if (lock != NULL)
        memcpy(r->round.repair_stats.locked_by, lock->state.client, sizeof r->round.repair_stats.locked_by);
    r->round.servers_changed = count_begin(r);
    r->round.whole = r->round.servers_changed || r->whole_ms <= planner_now_ms(r) || (r->repair_stats.locked && lock == NULL);
    if (r->round.whole)
        r->whole_ms = planner_now_ms(r) + WHOLE_EVERY_MS;
    conversions_begin_round(r);
}

static void count_next(struct repair *r)
{
    const struct id_table *table = r->round.whole ? &raft_cluster_fsm(r->deps.raft)->sets.rows : &r->work_items;
    const uint32_t *id = id_table_next(table, r->round.cursor);

    r->round.cursor = id != NULL ? *id : 0;
    if (id != NULL) {
        count_volume(r, r->round.cursor);
        return;
    }
    count_end(r);
    controller_note_unavailable(r->deps.controller, &r->round.unavailable);
    claims_review(r);
    if (r->work_items.count > 0)
        repair_nodes_sort(&r->repair_nodes, DISK_TYPE_ANY);
    r->round.phase = ROUND_ACTING;
}

static void count_left_bytes(struct repair_stats *repair_stats, const struct condition *v, unsigned traits)
{
    if ((traits & (TRAIT(WAITING) | TRAIT(BLOCKED))) != 0)
        repair_stats->left_bytes += v->backfilling * v->bytes;
    else if (v->full < v->set_view.wanted)
        repair_stats->left_bytes += (v->set_view.wanted - v->full) * v->bytes;
    else if ((traits & (TRAIT(BACKFILLING) | TRAIT(MOVING) | TRAIT(MISPLACED))) != 0)
        repair_stats->left_bytes += v->bytes;
}

/* While its sources are busy, a step does not find out whether the volume is blocked, so that is remembered. */
static void count_due(struct repair_stats *repair_stats, struct work_item *c, const struct condition *v)
{
    c->is_blocked |= (c->outcome & TRAIT(BLOCKED)) != 0;
    c->is_blocked &= (c->outcome & TRAIT(BACKFILLING)) == 0;
    if (c->is_blocked)
        return;
    if ((c->traits & TRAIT(UNDER_REPLICATED)) != 0)
        repair_stats->due_repairs++;
    else if (condition_is_draining(v))
        repair_stats->due_drains++;
}

static void act_on(struct repair *r, struct work_item *c)
{
    struct condition v;

    if (c->rest_rounds > 0) {
        c->rest_rounds--;
    } else if (planner_look(r, c->volume_id, &v) && v.full > 0) {
        if (c->move.is_named && (v.traits & NEEDS_REPAIR) == 0) /* the operator has chosen the target */
            v.claim = (struct room_claim){.bytes = v.bytes};
        c->outcome = (uint16_t)(c->converting ? conversion_step(r, c, &v) : step_take(r, c, &v, &r->round.repair_stats.blocked));
        count_left_bytes(&r->round.repair_stats, &v, c->traits | c->outcome);
        count_due(&r->round.repair_stats, c, &v);
    }
    count_traits(&r->round.repair_stats, c->outcome & ~(unsigned)c->traits);
    if ((c->traits | c->outcome) == 0 && !c->touched && !c->in_sums) /* its replicas share a host, and there is no other */
        id_table_remove(&r->work_items, c->volume_id);
}

/* The mean since copying began. */
static void measure_rate(struct repair *r)
{
    uint64_t bytes = r->backfilled_bytes + r->round.done_bytes, now_ms = planner_now_ms(r);
    struct repair_stats *c = &r->round.repair_stats;

    if (c->left_bytes == 0 || c->locked || bytes <= r->rate_bytes) {
        r->rate_bytes = bytes;
        r->rate_ms = now_ms;
    } else if (now_ms - r->rate_ms >= RATE_AFTER_MS) {
        c->bytes_per_s = (bytes - r->rate_bytes) * 1000 / (now_ms - r->rate_ms);
    }
    c->left_bytes -= min_u64(c->left_bytes, r->round.done_bytes);
}

static void end_round(struct repair *r)
{
    struct reporter blocked = planner_speaker(r, &r->round.repair_stats.blocked);

    for (uint32_t n = unmanaged_report_frozen(r, &blocked); n > 0; n--)
        count_traits(&r->round.repair_stats, TRAIT(BLOCKED));
    measure_rate(r);
    conversions_end_round(r);
    r->repair_stats = r->round.repair_stats;
    r->gauges = r->round.gauges;
    r->counted = true;
    policy_room_note_awaited(r->deps.policies, &r->round.awaited);
    balancer_go_on(r);
    pins_sweep(r);
    r->stale = r->woken;
    r->woken = false;
    r->round.phase = ROUND_OVER;
    loop_timer_set(&r->timer, IDLE_MS + 3 * r->round.work_ns / 1000000);
    if (r->stale)
        planner_wake(r);
}

static void act_next(struct repair *r)
{
    struct work_item *c = id_table_next(&r->work_items, r->round.cursor);

    r->round.cursor = c != NULL ? c->volume_id : 0;
    if (c != NULL && r->round.urgency == 1 && (c->traits & TRAIT(UNAVAILABLE)) != 0)
        lost_tails_step(r, c->volume_id);
    if (c != NULL && c->urgency == r->round.urgency)
        act_on(r, c);
    else if (c == NULL && r->round.urgency++ == URGENCY_CONVERSION)
        end_round(r);
}

/* Until they have registered, all servers would look lost to a new leader. */
static bool servers_are_coming(const struct repair *r)
{
    bool coming = lookup_starting(r->deps.lookups);

    if (coming && r->deps.registration_queue->bytes > 0)
        return true;
    TOPOLOGY_FOREACH_NODE(n, r->deps.topology)
        coming |= n->up && n->keeps_sets && !controller_sees_live(n);
    return coming && planner_now_ms(r) - r->leader_epoch_ms < GATHER_MS;
}

static void repair_verify(const struct repair *r)
{
    CHECK(r->leader_epoch != 0 && (r->round.phase != ROUND_OVER || r->counted));
    for (const struct work_item *c = id_table_next(&r->work_items, 0); c != NULL; c = id_table_next(&r->work_items, c->volume_id)) {
        CHECK(c->urgency <= URGENCY_CONVERSION && (c->failures == 0 || c->failed != NULL));
        CHECK((c->move.from == NULL) == (c->move.to == NULL) && (c->move.to != NULL || !c->move.is_named));
    }
    for (uint32_t i = 0; i < r->repair_nodes.count; i++) {
        const struct repair_node *d = r->repair_nodes.all[i];

        CHECK(repair_nodes_find(&r->repair_nodes, d->url) == d && (d->node == NULL || d->node->repair_node == d));
        CHECK(d->node == NULL || d->node->uuid_count <= d->dir_count);
        CHECK(d->trial.all.bytes == 0 && d->trial.all.slots == 0); /* a dry run leaves no reservation */
    }
}

static void on_timer(void *arg)
{
    struct repair *r = arg;
    uint64_t began_ns = clock_mono_ns();

    repair_update(r);
    if (r->leader_epoch == 0 || (!r->counted && r->round.phase == ROUND_OVER && servers_are_coming(r))) {
        loop_timer_set(&r->timer, r->leader_epoch == 0 ? IDLE_MS : GATHER_POLL_MS);
        return;
    }
    do {
        if (r->round.phase == ROUND_OVER)
            begin_round(r);
        else if (r->round.phase == ROUND_COUNTING)
            count_next(r);
        else
            act_next(r);
    } while (r->round.phase != ROUND_OVER && clock_mono_ns() - began_ns < SLICE_NS);
    if (verify_enabled && (r->round.phase == ROUND_OVER || r->work_items.count <= VERIFIED_ITEMS_MAX))
        repair_verify(r);
    if (r->round.phase == ROUND_OVER)
        return;
    r->round.work_ns += SLICE_NS;
    loop_timer_set(&r->timer, BETWEEN_SLICES_MS);
}

/* ---- life ---- */

void repair_update(struct repair *r)
{
    uint64_t leader_epoch = controller_is_active(r->deps.controller) ? r->deps.self->leader_epoch : 0;

    if (leader_epoch == r->leader_epoch)
        return;
    unmanaged_repairs_cancel(r);
    id_table_release(&r->work_items);
    conversions_release(&r->conversions);
    memset((char *)r + offsetof(struct repair, leader_epoch), 0, sizeof *r - offsetof(struct repair, leader_epoch));
    r->leader_epoch = leader_epoch;
    r->leader_epoch_ms = planner_now_ms(r);
    if (leader_epoch != 0)
        balancer_init(r);
    for (uint32_t i = 0; i < r->repair_nodes.count; i++)
        r->repair_nodes.all[i]->last = (struct node_tally){0};
    loop_timer_set(&r->timer, 0);
}

int repair_new(const struct repair_deps *deps, struct repair **out)
{
    struct repair *r = calloc(1, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    r->deps = *deps;
    loop_timer_init(&r->timer, deps->loop, on_timer, r);
    controller_watch(deps->controller, &(struct controller_watch){on_touched, on_changed, on_source, r});
    *out = r;
    return 0;
}

void repair_free(struct repair *r)
{
    if (r == NULL)
        return;
    unmanaged_repairs_cancel(r);
    loop_timer_release(&r->timer);
    id_table_release(&r->work_items);
    conversions_release(&r->conversions);
    repair_nodes_release(&r->repair_nodes);
    free(r);
}
