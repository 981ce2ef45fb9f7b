/* Compares a collection's new redundancy with its earlier one, and with those of its base, its derived collections and the
 * journals. */
#include "master/policy/weakening.h"

#include <stdio.h>

#include "master/policy/derived.h"
#include "master/policy/policy.h"
#include "master/policy/redundancy.h"
#include "master/topology/volume_layout.h"

struct replication_text {
    char text[4];
};

static struct replication_text text_of(struct replica_placement rp)
{
    struct replication_text out;

    replica_placement_format(rp, out.text);
    return out;
}

/* ---- before and after ---- */

struct stronger_volumes {
    const struct collection_policy *policy;
    struct replica_placement found;
};

static int find_stronger_volumes(struct volume_layout *l, void *arg)
{
    struct stronger_volumes *s = arg;

    if (l->volume_count == 0 || replication_covers(s->policy->replication, l->placement) ||
        strcmp(l->collection, s->policy->collection) != 0)
        return 0;
    s->found = l->placement;
    return 1;
}

/* The effect's own description mentions replicas that are removed. */
static void compare_replications(struct policies *policies, const struct policy_effect *e, const struct reporter *reporter)
{
    struct replica_placement after = redundancy_of_new_data(policies->self, &e->after);
    struct stronger_volumes stronger = {.policy = &e->after, .found = e->before.replication};

    if ((e->changed & POLICY_REPLICATION) == 0 || e->surplus_replicas > 0)
        return;
    if (policy_sets(&e->after, POLICY_REPLICATION))
        (void)volume_layout_each(policies->topology, find_stronger_volumes, &stronger);
    if (!replication_covers(after, stronger.found))
        reportf(reporter, "Warning: this lowers the redundancy, because replication %s survives less than the earlier %s.",
                text_of(after).text, text_of(stronger.found).text);
}

static bool has_code(const struct collection_policy *p)
{
    return policy_sets(p, POLICY_CODE) && p->code.k != 0;
}

static struct replica_placement redundancy_of_full_volumes(const struct master_node *self, const struct collection_policy *p)
{
    return has_code(p) ? redundancy_of_code(p) : redundancy_of_new_data(self, p);
}

/* The description of a code says if it spans fewer racks or data centers than the replication. */
static void compare_codes(const struct master_node *self, const struct policy_effect *e, const struct reporter *reporter)
{
    struct replica_placement before = redundancy_of_full_volumes(self, &e->before);
    struct replica_placement after = redundancy_of_full_volumes(self, &e->after);

    if ((e->changed & POLICY_CODE) == 0 || (!has_code(&e->before) && !has_code(&e->after)))
        return;
    if (has_code(&e->before) ? !replication_covers(after, before)
                             : replica_placement_copies(after) < replica_placement_copies(before))
        reportf(reporter, "Warning: this lowers the redundancy of full volumes from that of replication %s to that of %s.",
                text_of(before).text, text_of(after).text);
}

/* ---- related collections ---- */

static void compare_with_base(const struct policies *policies, const struct collection_policy *p, const struct reporter *reporter)
{
    if (p->fields == 0 || !redundancy_is_below_base(policies, p))
        return;
    reportf(reporter, "Warning: new data in '%s' gets replication %s, which is weaker than the %s of its base.", p->collection,
            text_of(redundancy_of_new_data(policies->self, p)).text, text_of(redundancy_of_base(policies, p->collection)).text);
    if (!policy_sets(p, POLICY_REPLICATION))
        reportf(reporter, "That is the default. Give -replication to choose another one that its disks can hold.");
}

static void compare_with_derived(const struct policies *policies, const struct collection_policy *base,
                                 const struct reporter *reporter)
{
    const struct fsm_policies *all = &raft_cluster_fsm(policies->raft)->policies;
    const struct collection_policy *example = NULL;
    uint32_t count = 0;

    for (uint32_t i = 0; i < all->count; i++) {
        const struct collection_policy *p = &all->all[i];

        if (!collection_is_derived(p->collection) || !collection_has_base(p->collection, base->collection) ||
            replication_covers(redundancy_of_new_data(policies->self, p), redundancy_of_new_data(policies->self, base)))
            continue;
        example = p;
        count++;
    }
    if (example != NULL)
        reportf(reporter, "Warning: this does not apply to %s with a weaker replication, such as '%s' with %s.",
                phrase_count(count, "derived collection", "derived collections").text, example->collection,
                text_of(redundancy_of_new_data(policies->self, example)).text);
}

static void compare_with_journals(struct policies *policies, const struct collection_policy *p, const struct reporter *reporter)
{
    struct replica_placement has = replication_covering(p->replication, redundancy_of_code(p));
    const char *journal = redundancy_weaker_journal(policies, derived_expected_role(policies, p->collection), has);

    if (journal != NULL)
        reportf(reporter, "Warning: its data also depends on the journals in '%s', whose replication %s survives less.", journal,
                text_of(redundancy_of_collection(policies, journal)).text);
}

void weakening_describe(struct policies *policies, const struct policy_effect *e, const struct reporter *reporter)
{
    if (e->changed == 0)
        return;
    compare_replications(policies, e, reporter);
    compare_codes(policies->self, e, reporter);
    compare_with_base(policies, &e->after, reporter);
    if ((e->changed & POLICY_REPLICATION) != 0 && !collection_is_derived(e->after.collection))
        compare_with_derived(policies, &e->after, reporter);
    if ((e->changed & (POLICY_REPLICATION | POLICY_CODE)) != 0)
        compare_with_journals(policies, &e->after, reporter);
}

/* ---- another collection ---- */

static struct replica_placement replication_in(const struct policies *policies, const char *collection,
                                               struct replica_placement asked)
{
    const struct collection_policy *p = policy_find(policies, collection);

    return policy_sets(p, POLICY_REPLICATION) ? p->replication : asked;
}

void weakening_by_move(const struct policies *policies, const char *from, const char *to, struct replica_placement asked,
                       char *warning, size_t cap)
{
    struct replica_placement before = replication_in(policies, from, asked);
    struct replica_placement after = replication_in(policies, to, asked);

    warning[0] = '\0';
    if (!replication_covers(after, before))
        snprintf(warning, cap, "new data gets replication %s in '%.128s', which is weaker than the %s of '%.128s'",
                 text_of(after).text, to, text_of(before).text, from);
}
