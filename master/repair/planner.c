#include "master/repair/planner.h"

#define STIR_MS 20u
#define RETRY_MS 500ull
#define RETRY_DOUBLINGS_MAX 10u

/* The pause leaves three quarters of the loop's time to others. */
void planner_stir(struct repair *r)
{
    if (!r->stirred && r->round.phase == ROUND_OVER)
        loop_timer_set(&r->timer, STIR_MS + 3 * r->round.work_ns / 1000000);
    r->stirred = r->stale = true;
}

struct concern *planner_touch(struct repair *r, uint32_t volume_id)
{
    struct concern *c = id_table_get(&r->docket, volume_id, sizeof *c);

    if (c != NULL)
        c->touched = true;
    else
        r->whole_ms = 0;
    planner_stir(r);
    return c;
}

bool planner_look(struct repair *r, uint32_t volume_id, struct condition *out)
{
    if (!survey_take(r->master->keeper, volume_id, &out->survey))
        return false;
    SURVEY_EACH(c, &out->survey) /* so every server of a condition has its depot */
        if (c->node != NULL && depots_of(&r->depots, c->node) == NULL)
            return false;
    condition_judge(out);
    return true;
}

void planner_note(struct repair *r, struct event e)
{
    history_note(&r->history, loop_wall_s(r->master->loop), &e);
}

void planner_failed(struct repair *r, struct concern *c, struct data_node *n, const char *why)
{
    c->retry_ms = planner_now_ms(r) + (RETRY_MS << c->failures);
    c->failures += c->failures < RETRY_DOUBLINGS_MAX;
    c->failed = n;
    c->from = c->to = NULL;
    n->depot->failed_ms = planner_now_ms(r);
    planner_note(r, (struct event){EVENT_STUCK, n->url, c->volume_id, 1, why});
}

void planner_book(const struct condition *v, const struct data_node *target, uint64_t done_bytes)
{
    const struct surveyed_copy *there = condition_copy_at(v, target);
    const struct replica *reported = there != NULL ? there->replica : NULL;
    uint64_t bytes = v->bytes - (reported != NULL ? min_u64(reported->size_bytes, v->bytes) : 0);
    struct depot_tally *t = &target->depot->now;

    t->in++;
    t->done_bytes += done_bytes;
    promises_add(&t->promised, condition_disk_type(v), (int64_t)bytes, reported == NULL);
    SURVEY_EACH(c, &v->survey)
        if (copy_serves(c))
            c->node->depot->now.out++;
}

struct reporter planner_speaker(const struct repair *r, struct census_examples *e)
{
    return (struct reporter){loop_wall_s(r->master->loop), census_keep_example, e};
}
