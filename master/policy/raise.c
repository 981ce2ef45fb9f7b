/* Plans the policies that raise all collections to one replication. */
#include "master/policy/raise.h"

#include <stdlib.h>

#include "master/policy/default_replication.h"
#include "master/policy/policy.h"
#include "master/topology/volume_layout.h"
#include "needle/err.h"

struct plan {
    struct policies *policies;
    struct replica_placement least;
    const struct volume_layout **layouts; /* that have volumes; those of a collection are adjacent */
    uint32_t layout_count;
    struct raise_step *steps;
    uint32_t count;
    uint8_t verdicts[UINT8_MAX + 1]; /* by placement: 1 + default_replication_replaces(), or 0 before the call */
};

/* One that the default replaces counts as too weak, so that its volumes get the default even if that has fewer racks. */
static struct replica_placement placement_of(struct plan *p, struct replica_placement rp)
{
    uint8_t *verdict = &p->verdicts[replica_placement_to_byte(rp)];

    if (*verdict == 0)
        *verdict = 1 + default_replication_replaces(p->policies, rp);
    return *verdict == 2 ? (struct replica_placement){0} : rp;
}

static int collect_layout(struct volume_layout *l, void *arg)
{
    struct plan *p = arg;

    if (l->volume_count > 0 && p->layouts != NULL)
        p->layouts[p->layout_count] = l;
    p->layout_count += l->volume_count > 0;
    return 0;
}

static int compare_collections(const void *a, const void *b)
{
    return strcmp((*(const struct volume_layout *const *)a)->collection, (*(const struct volume_layout *const *)b)->collection);
}

/* Counts the volumes of the collection among the layouts from..to-1, and adds its step if something is left to do. */
static void add_step(struct plan *p, const char *collection, struct replica_placement goal, uint32_t from, uint32_t to)
{
    const struct collection_policy *policy = policy_find(p->policies, collection);
    struct raise_step s = {.collection = collection, .replication = goal};
    uint64_t wants = replica_placement_copies(goal);

    s.has_policy = policy_sets(policy, POLICY_REPLICATION) && replication_covers(policy->replication, goal) &&
                   (!policy->has_temporary_replication || replication_covers(goal, policy->replication));
    for (uint32_t i = from; i < to; i++) {
        const struct volume_layout *l = p->layouts[i];

        if (strcmp(l->collection, collection) != 0)
            continue;
        s.has_three_replicas |= replica_placement_copies(l->placement) >= 3;
        if (replica_placement_to_byte(l->placement) == replica_placement_to_byte(goal) ||
            replication_covers(placement_of(p, l->placement), goal))
            continue;
        s.volumes += l->volume_count;
        s.bytes += l->usage.bytes;
        s.needed_bytes += (wants - replica_placement_copies(l->placement)) * l->usage.bytes;
    }
    if (!s.has_policy || s.volumes > 0)
        p->steps[p->count++] = s;
}

/* What a collection has and what it needs. */
struct range {
    struct replica_placement need, goal;
    bool is_below, has_policy;
};

static void include(struct range *r, struct replica_placement rp)
{
    r->is_below |= !replication_covers(rp, r->need);
    r->goal = replication_covering(r->goal, rp);
}

/* A temporary one may be left from an earlier default. */
static void include_policy(struct range *r, const struct collection_policy *policy)
{
    if (!policy_sets(policy, POLICY_REPLICATION) || policy->has_temporary_replication)
        return;
    include(r, policy->replication);
    r->has_policy = true;
}

/* Returns the replication that the collection of the layouts from..to-1 is raised to, or 000. */
static struct replica_placement plan_collection(struct plan *p, const char *collection, bool keeps_policies, uint32_t from,
                                                uint32_t to)
{
    const struct collection_policy *policy = policy_find(p->policies, collection);
    struct range r = {.need = p->least, .goal = p->least};

    include_policy(&r, policy);
    if (r.is_below && keeps_policies)
        return (struct replica_placement){0};
    bool is_decided = r.has_policy && !r.is_below;

    for (uint32_t i = from; i < to; i++)
        include(&r, placement_of(p, p->layouts[i]->placement));
    if (!r.is_below)
        return (struct replica_placement){0};
    if (is_decided) /* the operator's policy suffices, and is kept even if it lowers some volumes */
        r.goal = policy->replication;
    add_step(p, collection, r.goal, from, to);
    return r.goal;
}

/* A journal names the replication of its creation in every assign, and only a policy overrides that.  So both collections get one,
 * even if one of them has no volume yet. */
static void plan_journals(struct plan *p, struct replica_placement need)
{
    struct gateway_collections names = p->policies->topology->gateway_collections;
    struct range r = {.need = need, .goal = need};

    if (names.log == NULL || names.log[0] == '\0')
        return;
    include_policy(&r, policy_find(p->policies, names.log));
    include_policy(&r, policy_find(p->policies, names.data));
    for (uint32_t i = 0; i < p->layout_count; i++)
        if (redundancy_is_shared_journal(p->policies->topology, p->layouts[i]->collection))
            include(&r, placement_of(p, p->layouts[i]->placement));
    if (!r.is_below && !r.has_policy)
        return;
    add_step(p, names.log, r.goal, 0, p->layout_count);
    add_step(p, names.data, r.goal, 0, p->layout_count);
}

static void plan_all(struct plan *p, bool keeps_policies)
{
    const struct topology *t = p->policies->topology;
    const struct fsm_policies *policies = &raft_cluster_fsm(p->policies->raft)->policies;
    struct journal_need dependents = redundancy_journal_need(p->policies, COLLECTION_JOURNAL_LOG, p->least);
    struct replica_placement need = replication_covering(p->least, placement_of(p, dependents.replicated));

    for (uint32_t from = 0, to = 0; from < p->layout_count; from = to) {
        const struct volume_layout *l = p->layouts[from];

        while (to < p->layout_count && p->layouts[to]->totals == l->totals)
            to++;
        if (redundancy_is_shared_journal(p->policies->topology, l->collection))
            continue;
        struct replica_placement goal = plan_collection(p, l->collection, keeps_policies, from, to);

        if (volume_layout_role(l) != COLLECTION_USER)
            need = replication_covering(need, goal);
    }
    for (uint32_t i = 0; i < policies->count; i++) { /* a policy without volumes still decides about new files */
        const char *collection = policies->all[i].collection;
        const struct collection_totals *totals = collection_totals_find(t, collection);

        if ((totals == NULL || totals->usage.volumes == 0) && !redundancy_is_shared_journal(p->policies->topology, collection))
            plan_collection(p, collection, keeps_policies, 0, 0);
    }
    plan_journals(p, need);
}

int raise_plan(struct policies *policies, struct replica_placement least, bool keeps_policies, struct raise_step **out,
               uint32_t *count)
{
    struct plan p = {.policies = policies, .least = least};

    volume_layout_each(policies->topology, collect_layout, &p);
    p.layouts = calloc(p.layout_count + 1, sizeof *p.layouts);
    p.steps = calloc(p.layout_count + raft_cluster_fsm(policies->raft)->policies.count + 2, sizeof *p.steps);
    if (p.layouts == NULL || p.steps == NULL) {
        free(p.steps);
        free(p.layouts);
        return DFS_ENOMEM;
    }
    p.layout_count = 0;
    volume_layout_each(policies->topology, collect_layout, &p);
    qsort(p.layouts, p.layout_count, sizeof *p.layouts, compare_collections);
    plan_all(&p, keeps_policies);
    free(p.layouts);
    *out = p.steps;
    *count = p.count;
    return 0;
}

uint64_t raise_offline_volumes(const struct policies *policies)
{
    const struct fsm_sets *sets = &raft_cluster_fsm(policies->raft)->sets;
    uint64_t recorded = 0;

    for (uint32_t i = 0; i < sets->collection_count; i++)
        recorded += sets->collections[i].count;
    return recorded - min_u64(recorded, policies->topology->volume_count);
}
