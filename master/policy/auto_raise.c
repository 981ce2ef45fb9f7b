/* Takes one step of raise_plan() in each sweep.  The plan follows from the topology and the policies alone, so a new leader goes on
 * where the last one has stopped. */
#include "master/policy/auto_raise.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/lookup/lookup.h"
#include "master/policy/default_replication.h"
#include "master/policy/policy.h"
#include "master/policy/raise.h"
#include "master/topology/volume_layout.h"
#include "net/sys/log.h"

static bool is_wanted(const struct policies *policies)
{
    return policies->self->options.raises_replication || default_replication_stage(policies) == REPLICATION_RAISING;
}

static void skip_step(struct auto_raise *r, const char *why)
{
    snprintf(r->obstacle, sizeof r->obstacle, "%s", why);
    r->rejected++;
}

static void on_committed(void *arg, int rc, const char *why)
{
    struct policies *policies = arg;
    struct auto_raise *r = &policies->raise;
    const struct collection_policy *p = &policies->raise_commit.change.to;
    char replication[4];

    r->is_committing = false;
    if (rc != 0) {
        skip_step(r, why);
        return;
    }
    replica_placement_format(p->replication, replication);
    log_info("collection '%s' has got a policy with replication %s, which raises its data", p->collection, replication);
}

/* The plan also evens out the two journal collections above the default, which would undo what an operator has just lowered. */
static bool is_needed(struct policies *policies, const struct raise_step *step)
{
    const struct collection_policy *p = policy_find(policies, step->collection);

    if (step->has_policy)
        return false;
    if (policy_sets(p, POLICY_REPLICATION))
        return p->has_temporary_replication || !replication_covers(p->replication, policies->self->default_placement);
    if (!redundancy_is_shared_journal(policies->topology, step->collection) ||
        replication_covers(policies->self->default_placement, step->replication))
        return true;
    return !replication_covers(redundancy_of_collection(policies, step->collection), policies->self->default_placement);
}

/* Makes the checks of a request without -force. */
static void take_step(struct policies *policies, const struct raise_step *step)
{
    struct auto_raise *r = &policies->raise;
    struct policy_commit *commit = &policies->raise_commit;
    struct policy_effect effect;
    char why[POLICY_REJECTION_MAX];

    *commit = (struct policy_commit){.done = on_committed, .arg = policies};
    commit->change.replaces = POLICY_REPLICATION;
    commit->change.to.fields = POLICY_REPLICATION;
    commit->change.to.replication = step->replication;
    snprintf(commit->change.to.collection, sizeof commit->change.to.collection, "%s", step->collection);
    policy_effect_of(policies, &commit->change, &effect);
    if (policy_effect_check(policies, &effect, why) != 0 || policy_effect_needs_force(&effect, why) ||
        policy_commit(policies, commit, why) != 0) {
        skip_step(r, why);
        return;
    }
    r->is_committing = true;
    /* If this entry is lost, the policy merely stays. */
    if (!policies->self->options.raises_replication &&
        (!policy_sets(&effect.before, POLICY_REPLICATION) || effect.before.has_temporary_replication))
        (void)raft_cluster_propose(policies->raft, &ENTRY_REPLICATION(REPLICATION_FIELD_TEMPORARY, effect.after.hash), NULL, NULL);
}

/* A layout follows a volume's first replica, but the others take the new replication only while the policy lasts. */
static bool do_all_replicas_agree(const struct topology *t)
{
    for (const struct data_node *n = t->nodes; n != NULL; n = n->next)
        for (struct topo_volume **v = n->volumes; v < n->volumes + n->volume_count; v++)
            for (uint32_t i = 0; i < (*v)->replica_count; i++)
                if (replica_placement_to_byte((*v)->replicas[i].placement) != replica_placement_to_byte((*v)->layout->placement))
                    return false;
    return t->nodes_away == 0;
}

/* Returns false at the end of a pass. */
static bool take_next_step(struct policies *policies)
{
    uint32_t count, skipped = 0;
    uint64_t volumes = 0; /* left to convert */
    struct raise_step *steps;
    const struct raise_step *next = NULL;
    bool spares = default_replication_only_moves(policies) && !policies->self->options.raises_replication;

    if (raise_plan(policies, policies->self->default_placement, true, &steps, &count) != 0)
        return false;
    for (uint32_t i = 0; i < count && next == NULL; i++) {
        if (spares && !steps[i].has_three_replicas && !redundancy_is_shared_journal(policies->topology, steps[i].collection))
            continue;
        volumes += steps[i].volumes;
        if (is_needed(policies, &steps[i]) && skipped++ == policies->raise.rejected)
            next = &steps[i];
    }
    bool has_step = next != NULL;

    if (has_step)
        take_step(policies, next);
    else if (default_replication_stage(policies) == REPLICATION_RAISING && skipped == 0 && volumes == 0 &&
             do_all_replicas_agree(policies->topology))
        default_replication_end_raise(policies);
    free(steps);
    return has_step;
}

void auto_raise_sweep(struct policies *policies)
{
    struct auto_raise *r = &policies->raise;
    uint64_t now_ms = loop_now_ms(policies->loop);

    if (!is_wanted(policies) || replica_placement_copies(policies->self->default_placement) == 1)
        return;
    if (r->is_committing || policies->is_choosing_replication || now_ms < r->due_ms || !master_leads(policies->self) ||
        policies->self->draining || lookup_may_miss(policies->lookups))
        return;
    if (raise_offline_volumes(policies) > 0)
        skip_step(r, "the replication of offline volumes is unknown, and a policy might lower it");
    else if (take_next_step(policies))
        return;
    if (r->rejected == 0)
        r->obstacle[0] = '\0';
    r->rejected = 0;
    r->due_ms = now_ms + AUTO_RAISE_PAUSE_MS;
}

const char *auto_raise_obstacle(const struct policies *policies)
{
    return is_wanted(policies) ? policies->raise.obstacle : NULL;
}
