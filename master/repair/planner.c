/* Helpers that the planner's files share: the work queue, failures and reservations. */
#include "master/repair/planner.h"

#include <stdio.h>

#include "master/repair/claims.h"
#include "net/sys/backoff.h"

#define WAKE_MS 20u
#define RETRY   ((struct backoff){.first_ms = 500, .limit_ms = 512000})

/* The pause leaves three quarters of the loop's time to others. */
void planner_wake(struct repair *r)
{
    if (!r->woken && r->round.phase == ROUND_OVER)
        loop_timer_set(&r->timer, WAKE_MS + 3 * r->round.work_ns / 1000000);
    r->woken = r->stale = true;
}

struct work_item *planner_touch(struct repair *r, uint32_t volume_id)
{
    struct work_item *item = id_table_get(&r->work_items, volume_id, sizeof *item);

    if (item != NULL)
        item->touched = true;
    else
        r->whole_ms = 0;
    planner_wake(r);
    return item;
}

bool planner_look(struct repair *r, uint32_t volume_id, struct condition *out)
{
    struct controller *controller = r->deps.controller;

    if (!controller_is_active(controller) || !set_view_get(controller, volume_id, &out->set_view))
        return false;
    FOREACH_REPLICA (replica, &out->set_view) /* so that every server of a condition has a repair_node */
        if (replica->node != NULL && repair_nodes_of(&r->repair_nodes, replica->node) == NULL)
            return false;
    out->policy = fsm_policies_find(&raft_cluster_fsm(r->deps.raft)->policies, out->set_view.collection);
    out->is_cold = out->set_view.volume != NULL && conversions_is_cold(r, out->policy, out->set_view.volume);
    condition_judge(out);
    out->claim = claims_for_volume(r, out);
    return true;
}

void planner_note(struct repair *r, struct event e)
{
    history_note(&r->history, loop_wall_s(r->deps.loop), &e);
}

uint64_t planner_back_off(const struct repair *r, uint8_t *failures)
{
    if (*failures < UINT8_MAX)
        (*failures)++;
    return planner_now_ms(r) + backoff_ms(RETRY, *failures);
}

void planner_plan_move(struct repair *r, struct work_item *item, struct data_node *from, uint32_t from_dir, struct data_node *to,
                       uint32_t to_dir)
{
    item->move = (struct planned_move){.from = from, .to = to, .to_dir = (uint8_t)to_dir};
    item->move.from_location = controller_location(r->deps.controller, from, from_dir);
    item->outcome = 0;
    item->asked = NULL;
    item->local.retry_ms = 0;
}

struct move_failure *planner_move_failure(struct repair *r, uint32_t volume_id)
{
    for (struct move_failure *f = r->move_failures; f < r->move_failures + MOVE_FAILURES_KEPT; f++)
        if (f->volume_id == volume_id)
            return f;
    return NULL;
}

void planner_move_failed(struct repair *r, struct work_item *item, const char *why)
{
    if (item->move.is_named) {
        struct move_failure *f = &r->move_failures[r->move_failure_count++ % MOVE_FAILURES_KEPT];

        f->volume_id = item->volume_id;
        snprintf(f->why, sizeof f->why, "%s", why != NULL ? why : "the server gave no reason");
    } else if (item->move.to != NULL) {
        r->balancer.failures++;
    }
    item->move = (struct planned_move){0};
}

void planner_failed(struct repair *r, struct work_item *item, struct data_node *n, const char *why)
{
    item->retry_ms = planner_back_off(r, &item->failures);
    item->failed = n;
    planner_move_failed(r, item, why);
    n->repair_node->failed_ms = planner_now_ms(r);
    planner_note(r, (struct event){EVENT_STUCK, n->url, item->volume_id, 1, why});
}

void planner_book_local(const struct condition *condition, const struct replica_view *replica)
{
    replica->node->repair_node->now.local_moves++;
    replica->node->repair_node->now.local_bytes +=
        condition->file_bytes - min_u64(replica->report->done_bytes, condition->file_bytes);
}

struct reporter planner_speaker(const struct repair *r, struct stats_examples *e)
{
    return (struct reporter){loop_wall_s(r->deps.loop), repair_stats_keep_example, e};
}
