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
    struct condition condition;

    return planner_look(r, volume_id, &condition) && (condition.traits & ~TRAIT(UNVERIFIED)) == 0;
}

/* Returns the bytes that were copied. */
static uint64_t note_copied(struct repair *r, uint32_t volume_id, const char *url)
{
    const struct topo_volume *v = topology_find(r->deps.topology, volume_id);
    struct repair_node *node = repair_nodes_at(&r->repair_nodes, url);
    uint64_t bytes = 0;

    for (uint32_t i = 0; v != NULL && i < v->replica_count; i++)
        bytes = max_u64(bytes, replica_weight(&v->replicas[i]));
    if (node != NULL)
        repair_node_note_copied(node, bytes, planner_now_ms(r));
    return bytes;
}

static void note_backfilled(struct repair *r, struct work_item *item, const char *url)
{
    uint64_t bytes = note_copied(r, item->volume_id, url);
    bool planned = item->planned > 0;
    struct repair_node *node = repair_nodes_at(&r->repair_nodes, url);

    if (node != NULL)
        node->progress_ms = planner_now_ms(r);
    if (planned)
        r->backfilled_bytes += bytes;
    item->failures = 0;
    planner_note(r, (struct event){!planned              ? EVENT_CAUGHT_UP
                                   : item->under_replicated ? EVENT_MADE
                                   : item->converting       ? EVENT_CONVERTED
                                                         : EVENT_MOVED,
                                   url, item->volume_id, 1, NULL});
}

static void note_moved_locally(struct repair *r, struct work_item *item, const char *url)
{
    r->backfilled_bytes += note_copied(r, item->volume_id, url);
    item->local.failures = 0;
    planner_note(r, (struct event){EVENT_MOVED, url, item->volume_id, 1, NULL});
}

/* At once: by the next round the replica may be backfilling, and its reason gone. */
static void note_stepped_down(struct repair *r, uint32_t volume_id, uint32_t location, const char *url)
{
    struct condition condition;
    const struct replica_view *replica =
        planner_look(r, volume_id, &condition) ? set_view_replica(&condition.set_view, location) : NULL;

    planner_note(r, (struct event){EVENT_STEPPED_DOWN, url, volume_id, 1, replica != NULL ? replica->report->why : NULL});
}

static void on_changed(void *arg, uint32_t volume_id, uint32_t location, enum replica_role from, enum replica_role to,
                       enum set_cause cause)
{
    struct repair *r = arg;
    bool matters = r->leader_epoch != 0 && !(cause == CAUSE_DISCOVERED && from == ROLE_OUTSIDE && is_well(r, volume_id));
    struct work_item *item = matters ? planner_touch(r, volume_id) : NULL;
    const char *url = raft_cluster_fsm(r->deps.raft)->locations[location - 1].server;

    if (item == NULL)
        return;
    if (cause == CAUSE_DISCOVERED || cause == CAUSE_DELETED || cause == CAUSE_BROUGHT)
        item->held_ms = planner_now_ms(r);
    else if (cause == CAUSE_CREATED_DEGRADED)
        item->held_ms = 0;
    else if (cause == CAUSE_PLANNED && to == ROLE_BACKFILLING)
        item->planned++;
    else if (cause == CAUSE_BACKFILLED && to == ROLE_FULL)
        note_backfilled(r, item, url);
    else if (cause == CAUSE_MOVED && to == ROLE_FULL)
        note_moved_locally(r, item, url);
    else if (cause == CAUSE_STEPPED_DOWN && from == ROLE_FULL)
        note_stepped_down(r, volume_id, location, url);
    else if (cause == CAUSE_ACCEPTED && to == ROLE_FULL)
        planner_note(r, (struct event){EVENT_ACCEPTED, url, volume_id, 1, NULL});
    if (from == ROLE_BACKFILLING && item->planned > 0) {
        item->planned--;
        item->unfinished_location = to == ROLE_EXPECTED ? location : 0;
    }
}

static uint32_t on_source(void *arg, uint32_t volume_id)
{
    const struct repair *r = arg;
    const struct work_item *item = id_table_find(&r->work_items, volume_id);

    return item != NULL ? item->source : 0;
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

static void count_left_bytes(struct repair_stats *repair_stats, const struct condition *condition, unsigned traits)
{
    if ((traits & (TRAIT(WAITING) | TRAIT(BLOCKED))) != 0)
        repair_stats->left_bytes += condition->backfilling * condition->bytes;
    else if (condition->full < condition->set_view.wanted)
        repair_stats->left_bytes += (condition->set_view.wanted - condition->full) * condition->bytes;
    else if ((traits & (TRAIT(BACKFILLING) | TRAIT(MOVING) | TRAIT(MISPLACED))) != 0)
        repair_stats->left_bytes += condition->bytes;
}

/* While its sources are busy, a step does not find out whether the volume is blocked, so that is remembered. */
static void count_due(struct repair_stats *repair_stats, struct work_item *item, const struct condition *condition)
{
    item->is_blocked |= (item->outcome & TRAIT(BLOCKED)) != 0;
    item->is_blocked &= (item->outcome & TRAIT(BACKFILLING)) == 0;
    if (item->is_blocked)
        return;
    if ((item->traits & TRAIT(UNDER_REPLICATED)) != 0)
        repair_stats->due_repairs++;
    else if (condition_is_draining(condition))
        repair_stats->due_drains++;
}

static void act_on(struct repair *r, struct work_item *item)
{
    struct condition condition;

    if (item->rest_rounds > 0) {
        item->rest_rounds--;
    } else if (planner_look(r, item->volume_id, &condition) && condition.full > 0) {
        if (item->move.is_named && (condition.traits & NEEDS_REPAIR) == 0) /* the operator has chosen the target */
            condition.claim = (struct room_claim){.bytes = condition.bytes};
        item->outcome = (uint16_t)(item->converting ? conversion_step(r, item, &condition)
                                                    : step_take(r, item, &condition, &r->round.repair_stats.blocked));
        count_left_bytes(&r->round.repair_stats, &condition, item->traits | item->outcome);
        count_due(&r->round.repair_stats, item, &condition);
    }
    count_traits(&r->round.repair_stats, item->outcome & ~(unsigned)item->traits);
    if ((item->traits | item->outcome) == 0 && !item->touched &&
        !item->in_sums) /* its replicas share a host, and there is no other */
        id_table_remove(&r->work_items, item->volume_id);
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
    struct work_item *item = id_table_next(&r->work_items, r->round.cursor);

    r->round.cursor = item != NULL ? item->volume_id : 0;
    if (item != NULL && r->round.urgency == 1 && (item->traits & TRAIT(UNAVAILABLE)) != 0)
        lost_tails_step(r, item->volume_id);
    if (item != NULL && item->urgency == r->round.urgency)
        act_on(r, item);
    else if (item == NULL && r->round.urgency++ == URGENCY_CONVERSION)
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
    for (const struct work_item *item = id_table_next(&r->work_items, 0); item != NULL;
         item = id_table_next(&r->work_items, item->volume_id)) {
        CHECK(item->urgency <= URGENCY_CONVERSION && (item->failures == 0 || item->failed != NULL));
        CHECK((item->move.from == NULL) == (item->move.to == NULL) && (item->move.to != NULL || !item->move.is_named));
    }
    for (uint32_t i = 0; i < r->repair_nodes.count; i++) {
        const struct repair_node *node = r->repair_nodes.all[i];

        CHECK(repair_nodes_find(&r->repair_nodes, node->url) == node && (node->node == NULL || node->node->repair_node == node));
        CHECK(node->node == NULL || node->node->uuid_count <= node->dir_count);
        CHECK(node->trial.all.bytes == 0 && node->trial.all.slots == 0); /* a dry run leaves no reservation */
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
