/* Starts and watches moves between the directories of one server. */
#include "master/repair/local_move.h"

#include "needle/err.h"

uint32_t local_move_target(const struct condition *v, const struct replica_view *c, bool any_type)
{
    const struct repair_node *d = c->node->repair_node;
    uint8_t type = condition_disk_type(v) != DISK_TYPE_ANY ? condition_disk_type(v) : c->replica->disk_type;

    if (!repair_node_is_open(d))
        return DIR_NONE;
    return repair_node_other_dir(d, c->dir, any_type ? DISK_TYPE_ANY : type, condition_file_claim(v));
}

bool local_move_is_running(const struct condition *v)
{
    FOREACH_REPLICA (c, &v->set_view)
        if (c->move == MOVE_RUNNING)
            return true;
    return false;
}

/* Repair has the server's disks to itself, unless the replica is on one that is failing. */
static bool server_is_busy(const struct repair *r, const struct replica_view *c)
{
    const struct node_tally *t = &c->node->repair_node->now;
    bool repairs = t->in + t->out > 0 && r->round.repair_stats.with[TRAIT_UNDER_REPLICATED] > 0;

    return t->local_moves >= NODE_LOCAL_MOVES_MAX || (repairs && !c->report->disk_failed);
}

int local_move_begin(struct repair *r, struct work_item *w, const struct condition *v, const struct replica_view *c, uint32_t dir)
{
    struct controller *k = r->deps.controller;
    int rc;

    if (server_is_busy(r, c) || w->local.retry_ms > planner_now_ms(r) || v->backfilling > 0 || local_move_is_running(v) ||
        (v->traits & TRAIT(UNVERIFIED)) != 0)
        return DFS_EBUSY;
    if (!repair_node_prepare_dir(c->node->repair_node, dir, condition_file_claim(v), planner_now_ms(r)))
        return DFS_EBUSY;
    rc = controller_move(k, w->volume_id, c->location, controller_location(k, c->node, dir));
    if (rc == 0) {
        w->local.failure_noted = false;
        planner_book_local(v, c);
    }
    return rc;
}

void local_move_watch(struct repair *r, struct work_item *w, const struct condition *v)
{
    FOREACH_REPLICA (c, &v->set_view) {
        const char *why = c->report->move_why != NULL ? c->report->move_why : "the server gave no reason";

        if (c->move != MOVE_FAILED)
            continue;
        if (!w->local.failure_noted) {
            w->local.failure_noted = true;
            w->local.retry_ms = planner_back_off(r, &w->local.failures);
            planner_move_failed(r, w, why);
            planner_note(r, (struct event){EVENT_STUCK, c->url, w->volume_id, 1, why});
        }
        if (!c->disk_draining) /* a drain shows the reason until it tries again */
            (void)controller_cancel_move(r->deps.controller, w->volume_id, c->location);
    }
}
