/* Decides whom a replica with lost writes waits for, and when it may serve again. */
#include "master/sets/lost_writes.h"

#define STATE(name) DFS_PB__REPLICA_STATE__REPLICA_##name
#define ORDER(name) DFS_PB__ORDER_KIND__ORDER_##name

/* A drain has declared an offline server lost. */
static bool is_gone_for_good(const struct replica_view *c)
{
    return c->report->state == STATE(DELETED) || (c->dir_gone && !c->dir_may_return) || (c->draining && !c->heard);
}

static bool may_hold_writes(const struct replica_view *c)
{
    bool is_starting = c->report->loading || (c->replica == NULL && !c->missing);

    if (c->role == ROLE_OUTSIDE || is_gone_for_good(c))
        return false;
    return c->role == ROLE_FULL ? !c->lacks_writes : !c->heard || is_starting;
}

const struct replica_view *lost_writes_holder(const struct set_view *s)
{
    const struct replica_view *holder = NULL;

    FOREACH_REPLICA (c, s)
        if (may_hold_writes(c) && (holder == NULL || (holder->heard && !c->heard)))
            holder = c;
    return holder;
}

/* A full member with an open loss is verified again in each generation, which gives it all that the other full members have. */
static bool have_pooled_their_writes(const struct set_view *s)
{
    FOREACH_REPLICA (c, s) {
        DfsPb__ReplicaState state = c->report->state;
        bool is_verified = c->report->generation == s->set.generation && (state == STATE(HEALTHY) || state == STATE(INCONSISTENT));

        if (c->role == ROLE_FULL && (!is_verified || !c->lacks_writes || c->restored))
            return false;
        if (c->role == ROLE_BACKFILLING && state != STATE(STUCK))
            return false;
    }
    return true;
}

void lost_writes_order(const struct set_view *s, struct decision *v)
{
    if (s->set.flags & SET_IS_UNMANAGED) /* its servers close their losses by themselves */
        return;
    FOREACH_REPLICA (c, s) {
        uint8_t *order = &v->orders[c - s->replicas];

        if (c->loss_order != ORDER(NONE))
            *order = (uint8_t)c->loss_order;
        else if (c->role != ROLE_FULL || !c->lacks_writes)
            continue;
        else if (c->restored)
            *order = ORDER(STEP_DOWN);
        else if (*order == ORDER(NONE) && !v->again && have_pooled_their_writes(s))
            *order = ORDER(CLOSE_LOSS);
    }
}
