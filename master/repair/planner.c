/* Helpers that the planner's files share: the work queue, failures and reservations. */
#include "master/repair/planner.h"

#define WAKE_MS             20u
#define RETRY_MS 500ull
#define RETRY_DOUBLINGS_MAX 10u

/* The pause leaves three quarters of the loop's time to others. */
void planner_wake(struct repair *r)
{
    if (!r->woken && r->round.phase == ROUND_OVER)
        loop_timer_set(&r->timer, WAKE_MS + 3 * r->round.work_ns / 1000000);
    r->woken = r->stale = true;
}

struct work_item *planner_touch(struct repair *r, uint32_t volume_id)
{
    struct work_item *c = id_table_get(&r->work_items, volume_id, sizeof *c);

    if (c != NULL)
        c->touched = true;
    else
        r->whole_ms = 0;
    planner_wake(r);
    return c;
}

bool planner_look(struct repair *r, uint32_t volume_id, struct condition *out)
{
    if (!set_view_get(r->master->controller, volume_id, &out->set_view))
        return false;
    FOREACH_REPLICA (c, &out->set_view) /* so that every server of a condition has a repair_node */
        if (c->node != NULL && repair_nodes_of(&r->repair_nodes, c->node) == NULL)
            return false;
    condition_judge(out);
    return true;
}

void planner_note(struct repair *r, struct event e)
{
    history_note(&r->history, loop_wall_s(r->master->loop), &e);
}

void planner_failed(struct repair *r, struct work_item *c, struct data_node *n, const char *why)
{
    c->retry_ms = planner_now_ms(r) + (RETRY_MS << c->failures);
    c->failures += c->failures < RETRY_DOUBLINGS_MAX;
    c->failed = n;
    c->from = c->to = NULL;
    n->repair_node->failed_ms = planner_now_ms(r);
    planner_note(r, (struct event){EVENT_STUCK, n->url, c->volume_id, 1, why});
}

void planner_book(const struct condition *v, const struct data_node *target, uint64_t done_bytes)
{
    const struct replica_view *there = condition_replica_at(v, target);
    const struct replica *reported = there != NULL ? there->replica : NULL;
    uint64_t bytes = v->bytes - (reported != NULL ? min_u64(reported->size_bytes, v->bytes) : 0);
    struct node_tally *t = &target->repair_node->now;

    t->in++;
    t->done_bytes += done_bytes;
    promises_add(&t->promised, condition_disk_type(v), (int64_t)bytes, reported == NULL);
    FOREACH_REPLICA (c, &v->set_view)
        if (replica_serves(c))
            c->node->repair_node->now.out++;
}

struct reporter planner_speaker(const struct repair *r, struct stats_examples *e)
{
    return (struct reporter){loop_wall_s(r->master->loop), repair_stats_keep_example, e};
}
