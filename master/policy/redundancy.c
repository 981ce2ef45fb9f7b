/* Compares replications and codes, and finds what the journals must survive. */
#include "master/policy/redundancy.h"

#include <stdio.h>

#include "master/policy/policy.h"
#include "master/topology/collection_totals.h"
#include "master/topology/volume_layout.h"
#include "needle/check.h"

/* ---- the order of replications ---- */

static unsigned further_racks(struct replica_placement rp)
{
    return (unsigned)rp.other_data_centers + rp.other_racks;
}

bool replication_covers(struct replica_placement a, struct replica_placement b)
{
    return a.other_data_centers >= b.other_data_centers && further_racks(a) >= further_racks(b) &&
           replica_placement_copies(a) >= replica_placement_copies(b);
}

struct replica_placement replication_covering(struct replica_placement a, struct replica_placement b)
{
    uint64_t centers = max_u64(a.other_data_centers, b.other_data_centers), racks = max_u64(further_racks(a), further_racks(b));
    uint64_t servers = max_u64(replica_placement_copies(a), replica_placement_copies(b)) - 1;

    return (struct replica_placement){(uint8_t)centers, (uint8_t)(racks - centers), (uint8_t)(servers - racks)};
}

/* ---- one collection ---- */

struct replica_placement redundancy_of_new_data(const struct master_node *self, const struct collection_policy *p)
{
    return policy_sets(p, POLICY_REPLICATION) ? p->replication : self->default_placement;
}

struct replica_placement redundancy_of_base(const struct policies *policies, const char *collection)
{
    char base[COLLECTION_NAME_MAX + 1];

    snprintf(base, sizeof base, "%.*s", (int)strcspn(collection, "@"), collection);
    return redundancy_of_new_data(policies->self, policy_find(policies, base));
}

bool redundancy_is_below_base(const struct policies *policies, const struct collection_policy *p)
{
    return collection_is_derived(p->collection) &&
           !replication_covers(redundancy_of_new_data(policies->self, p), redundancy_of_base(policies, p->collection));
}

struct replica_placement redundancy_of_code(const struct collection_policy *p)
{
    if (!policy_sets(p, POLICY_CODE) || p->code.k == 0)
        return (struct replica_placement){0};
    if (p->code.domain == DOMAIN_DATA_CENTER)
        return (struct replica_placement){.other_data_centers = p->code.survive};
    if (p->code.domain == DOMAIN_RACK)
        return (struct replica_placement){.other_racks = p->code.survive};
    return (struct replica_placement){.same_rack = p->code.survive};
}

struct weakest {
    const struct collection_totals *totals;
    const struct volume_layout *layout;
};

static int keep_weakest(struct volume_layout *l, void *arg)
{
    struct weakest *w = arg;

    if (l->totals == w->totals && l->usage.files > 0 &&
        (w->layout == NULL || replication_covers(w->layout->placement, l->placement)))
        w->layout = l;
    return 0;
}

/* The weakest volume counts, because disks may differ in their replication. */
struct replica_placement redundancy_of_collection(struct policies *policies, const char *collection)
{
    if (collection == NULL || collection[0] == '\0')
        return (struct replica_placement){0};
    const struct collection_policy *p = policy_find(policies, collection);
    struct weakest w = {.totals = collection_totals_find(policies->topology, collection)};

    if (policy_sets(p, POLICY_REPLICATION))
        return p->replication;
    volume_layout_each(policies->topology, keep_weakest, &w);
    return w.layout != NULL ? w.layout->placement : (struct replica_placement){0};
}

/* ---- the journals ---- */

/* Whether data of the role `own` is lost with the shared collection of that role.  The data collection has the tables of the
 * partitions, but nothing of a disk that names another. */
static bool depends_on(enum collection_role own, enum collection_role role)
{
    return collection_holds_content(own) ? collection_holds_journals(role)
                                         : own == COLLECTION_JOURNAL_DATA && role == COLLECTION_JOURNAL_LOG;
}

static bool has_files(const struct topology *t, const char *collection)
{
    const struct collection_totals *totals = collection != NULL ? collection_totals_find(t, collection) : NULL;

    return totals != NULL && totals->usage.files > 0;
}

bool redundancy_is_shared_journal(const struct topology *t, const char *collection)
{
    return collection_holds_journals(topology_collection_role(t, collection)) && !collection_is_derived(collection);
}

const char *redundancy_weaker_journal(struct policies *policies, enum collection_role role, struct replica_placement has)
{
    const char *names[] = {policies->topology->gateway_collections.log, policies->topology->gateway_collections.data};

    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (!has_files(policies->topology, names[i]) || !depends_on(role, topology_collection_role(policies->topology, names[i])))
            continue;
        if (!replication_covers(redundancy_of_collection(policies, names[i]), has))
            return names[i];
    }
    return NULL;
}

static void add_dependent(struct policies *policies, const char *collection, struct replica_placement has,
                          struct journal_need *need)
{
    struct replica_placement replicated = redundancy_of_collection(policies, collection);
    struct replica_placement coded = {0};

    if (has_files(policies->topology, collection))
        coded = redundancy_of_code(policy_find(policies, collection));
    need->replicated = replication_covering(need->replicated, replicated);
    need->coded = replication_covering(need->coded, coded);
    if (need->derived == NULL && collection_is_derived(collection) && !replication_covers(has, replicated))
        need->derived = collection;
    if (need->with_code == NULL && !replication_covers(has, coded))
        need->with_code = collection;
}

/* The policy of a base counts even without files, because the smallest objects and files are only in the journals. */
struct journal_need redundancy_journal_need(struct policies *policies, enum collection_role role, struct replica_placement has)
{
    const struct topology *t = policies->topology;
    const char *bases[] = {t->gateway_collections.s3, t->gateway_collections.fs, t->gateway_collections.data};
    struct journal_need need = {0};

    for (uint32_t i = 0; i < t->collection_count; i++) {
        const struct collection_totals *c = t->collections[i];

        if (c->usage.files > 0 && collection_is_derived(c->name) && depends_on(topology_collection_role(t, c->name), role))
            add_dependent(policies, c->name, has, &need);
    }
    for (size_t i = 0; i < ARRAY_LEN(bases); i++)
        if (bases[i] != NULL && depends_on(topology_collection_role(t, bases[i]), role))
            add_dependent(policies, bases[i], has, &need);
    return need;
}
