/* Estimates the usage of the collections that have a quota, and records it for the next leader. */
#include "master/policy/quota.h"

#include "master/lookup/lookup.h"
#include "master/policy/policy.h"
#include "master/topology/collection_totals.h"

/* The usage is recorded again when it has changed by the quota divided by this. */
#define RECORD_STEPS 64u

/* The topology forgets the volumes of a server that goes down, and learns their sizes again up to a heartbeat interval after the
 * server has returned.  The usage does not fall at those times, and the difference is attributed to offline volumes. */
uint64_t quota_estimate(struct quota_state *q, const struct quota_sample *s, uint64_t recorded_bytes)
{
    bool has_offline = s->volumes > s->online_volumes;

    if (!q->has_sample)
        *q = (struct quota_state){.used_bytes = recorded_bytes, .servers_up = s->servers_up};
    if (s->is_incomplete || s->servers_up > q->servers_up)
        q->arriving_until_ms = s->now_ms + s->interval_ms;
    if (s->now_ms < q->arriving_until_ms || (has_offline && (!q->has_sample || s->servers_up < q->servers_up)))
        q->offline_bytes = q->used_bytes - min_u64(q->used_bytes, s->online_bytes);
    /* A new volume is online before the log has it, and so hides an offline one for a moment. */
    if (has_offline)
        q->offline_until_ms = s->now_ms + s->interval_ms;
    if (s->now_ms >= max_u64(q->offline_until_ms, q->arriving_until_ms) || (s->volumes == 0 && !s->is_incomplete))
        q->offline_bytes = 0;
    q->has_sample = true;
    q->servers_up = s->servers_up;
    q->used_bytes = s->online_bytes + q->offline_bytes;
    return q->used_bytes;
}

uint64_t quota_usage(struct policies *policies, const struct collection_policy *p)
{
    const struct collection_totals *totals = collection_totals_find(policies->topology, p->collection);
    struct policy_state *state = policy_state_of(policies, p);
    struct quota_sample s = {
        .now_ms = loop_now_ms(policies->loop),
        .online_bytes = totals != NULL ? totals->usage.bytes : 0,
        .online_volumes = totals != NULL ? (uint32_t)totals->usage.volumes : 0,
        .volumes = fsm_sets_count(&raft_cluster_fsm(policies->raft)->sets, p->hash),
        .servers_up = policies->topology->nodes_up,
        .is_incomplete =
            master_leads(policies->self) && (lookup_starting(policies->lookups) || policies->topology->nodes_loading > 0),
        .interval_ms = (policies->self->options.pulse_s + 1) * 1000,
    };

    return quota_estimate(state != NULL ? &state->quota : &(struct quota_state){0}, &s, p->usage_bytes);
}

bool quota_is_reached(struct policies *policies, const struct collection_policy *p)
{
    return policy_enforces(policies->topology, p, POLICY_QUOTA) && quota_usage(policies, p) >= p->quota_bytes;
}

static void on_recorded(void *arg, int rc, const char *)
{
    struct policies *policies = arg;

    (void)rc; /* the next sweep tries again */
    policies->usage_entries--;
}

static bool needs_recording(const struct collection_policy *p, uint64_t used_bytes)
{
    uint64_t change = max_u64(used_bytes, p->usage_bytes) - min_u64(used_bytes, p->usage_bytes);

    return change > p->quota_bytes / RECORD_STEPS || (used_bytes >= p->quota_bytes) != (p->usage_bytes >= p->quota_bytes);
}

void quota_sweep(struct policies *policies)
{
    const struct fsm_policies *all = &raft_cluster_fsm(policies->raft)->policies;
    bool may_record = policies->usage_entries == 0;

    for (uint32_t i = 0; i < all->count; i++) {
        const struct collection_policy *p = &all->all[i];

        if (!policy_enforces(policies->topology, p, POLICY_QUOTA))
            continue;
        uint64_t used_bytes = quota_usage(policies, p);

        if (!may_record || !needs_recording(p, used_bytes))
            continue;
        struct entry e = {.op = ENTRY_POLICY, .policy_change = {POLICY_USAGE, {.fields = POLICY_USAGE, .usage_bytes = used_bytes}}};

        memcpy(e.policy_change.to.collection, p->collection, sizeof p->collection);
        policies->usage_entries += raft_cluster_propose(policies->raft, &e, on_recorded, policies) == 0;
    }
}
