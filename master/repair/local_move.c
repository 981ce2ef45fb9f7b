/* Starts and watches moves between the directories of one server. */
#include "master/repair/local_move.h"

#include "needle/err.h"

uint32_t local_move_target(const struct condition *condition, const struct replica_view *replica, bool any_type)
{
    const struct repair_node *node = replica->node->repair_node;
    uint8_t type = condition_disk_type(condition) != DISK_TYPE_ANY ? condition_disk_type(condition) : replica->replica->disk_type;

    if (!repair_node_is_open(node))
        return DIR_NONE;
    return repair_node_other_dir(node, replica->dir, any_type ? DISK_TYPE_ANY : type, condition_file_claim(condition));
}

bool local_move_is_running(const struct condition *condition)
{
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica->move == MOVE_RUNNING)
            return true;
    return false;
}

/* Repair has the server's disks to itself, unless the replica is on one that is failing. */
static bool server_is_busy(const struct repair *r, const struct replica_view *replica)
{
    const struct node_tally *t = &replica->node->repair_node->now;
    bool repairs = t->in + t->out > 0 && r->round.repair_stats.with[TRAIT_UNDER_REPLICATED] > 0;

    return t->local_moves >= NODE_LOCAL_MOVES_MAX || (repairs && !replica->report->disk_failed);
}

int local_move_begin(struct repair *r, struct work_item *w, const struct condition *condition, const struct replica_view *replica,
                     uint32_t dir)
{
    struct controller *controller = r->deps.controller;
    int rc;

    if (server_is_busy(r, replica) || w->local.retry_ms > planner_now_ms(r) || condition->backfilling > 0 ||
        local_move_is_running(condition) || (condition->traits & TRAIT(UNVERIFIED)) != 0)
        return DFS_EBUSY;
    if (!repair_node_prepare_dir(replica->node->repair_node, dir, condition_file_claim(condition), planner_now_ms(r)))
        return DFS_EBUSY;
    rc = controller_move(controller, w->volume_id, replica->location, controller_location(controller, replica->node, dir));
    if (rc == 0) {
        w->local.failure_noted = false;
        planner_book_local(condition, replica);
    }
    return rc;
}

void local_move_watch(struct repair *r, struct work_item *w, const struct condition *condition)
{
    FOREACH_REPLICA (replica, &condition->set_view) {
        const char *why = replica->report->move_why != NULL ? replica->report->move_why : "the server gave no reason";

        if (replica->move != MOVE_FAILED)
            continue;
        if (!w->local.failure_noted) {
            w->local.failure_noted = true;
            w->local.retry_ms = planner_back_off(r, &w->local.failures);
            planner_move_failed(r, w, why);
            planner_note(r, (struct event){EVENT_STUCK, replica->url, w->volume_id, 1, why});
        }
        if (!replica->disk_draining) /* a drain shows the reason until it tries again */
            (void)controller_cancel_move(r->deps.controller, w->volume_id, replica->location);
    }
}
