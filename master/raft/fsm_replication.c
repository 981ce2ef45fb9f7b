/* Applies the entries that choose the default replication. */
#include "master/raft/fsm_replication.h"

/* Backwards, because a policy without another setting is removed. */
static void end_temporary_replications(struct fsm_policies *policies)
{
    for (uint32_t i = policies->count; i-- > 0;) {
        struct policy_change change = {.replaces = POLICY_REPLICATION};

        memcpy(change.to.collection, policies->all[i].collection, sizeof change.to.collection);
        if (policies->all[i].has_temporary_replication)
            (void)fsm_policies_apply(policies, &change); /* only a new policy needs memory */
    }
}

void fsm_replication_apply(struct fsm_replication *r, struct fsm_policies *policies, uint64_t field, uint64_t value)
{
    const struct collection_policy *policy = fsm_policies_find(policies, value);
    struct replica_placement placement;

    if (field == REPLICATION_FIELD_TEMPORARY && policy_sets(policy, POLICY_REPLICATION))
        policies->all[policy - policies->all].has_temporary_replication = true;
    if (field != REPLICATION_FIELD_STAGE || value >> 8 > REPLICATION_LOST ||
        replica_placement_from_byte((uint8_t)value, &placement) != 0)
        return;
    enum replication_stage stage = (enum replication_stage)(value >> 8);

    r->only_moves = stage == REPLICATION_RAISING && (r->stage == REPLICATION_CHOSEN || r->only_moves);
    r->is_recovered = stage == REPLICATION_PENDING && (r->stage == REPLICATION_LOST || r->is_recovered);
    r->stage = stage;
    r->value = placement;
    if (r->stage == REPLICATION_CHOSEN)
        end_temporary_replications(policies);
}
