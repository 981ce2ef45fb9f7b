/* Decides whom a replica with lost writes waits for, and when it may serve again. */
#include "master/sets/lost_writes.h"

#define STATE(name) DFS_PB__REPLICA_STATE__REPLICA_##name
#define ORDER(name) DFS_PB__ORDER_KIND__ORDER_##name

/* A drain has declared an offline server lost. */
static bool is_gone_for_good(const struct replica_view *replica)
{
    return replica->report->state == STATE(DELETED) || (replica->dir_gone && !replica->dir_may_return) ||
           (replica->draining && !replica->heard);
}

static bool may_hold_writes(const struct replica_view *replica)
{
    bool is_starting = replica->report->loading || (replica->replica == NULL && !replica->missing);

    if (replica->role == ROLE_OUTSIDE || is_gone_for_good(replica))
        return false;
    return replica->role == ROLE_FULL ? !replica->lacks_writes : !replica->heard || is_starting;
}

const struct replica_view *lost_writes_holder(const struct set_view *s)
{
    const struct replica_view *holder = NULL;

    FOREACH_REPLICA (replica, s)
        if (may_hold_writes(replica) && (holder == NULL || (holder->heard && !replica->heard)))
            holder = replica;
    return holder;
}

/* A full member with an open loss is verified again in each generation, which gives it all that the other full members have. */
static bool have_pooled_their_writes(const struct set_view *s)
{
    FOREACH_REPLICA (replica, s) {
        DfsPb__ReplicaState state = replica->report->state;
        bool is_verified =
            replica->report->generation == s->set.generation && (state == STATE(HEALTHY) || state == STATE(INCONSISTENT));

        if (replica->role == ROLE_FULL && (!is_verified || !replica->lacks_writes || replica->restored))
            return false;
        if (replica->role == ROLE_BACKFILLING && state != STATE(STUCK))
            return false;
    }
    return true;
}

void lost_writes_order(const struct set_view *s, struct decision *decision)
{
    if (s->set.flags & SET_IS_UNMANAGED) /* its servers close their losses by themselves */
        return;
    FOREACH_REPLICA (replica, s) {
        uint8_t *order = &decision->orders[replica - s->replicas];

        if (replica->loss_order != ORDER(NONE))
            *order = (uint8_t)replica->loss_order;
        else if (replica->role != ROLE_FULL || !replica->lacks_writes)
            continue;
        else if (replica->restored)
            *order = ORDER(STEP_DOWN);
        else if (*order == ORDER(NONE) && !decision->again && have_pooled_their_writes(s))
            *order = ORDER(CLOSE_LOSS);
    }
}
