/* Looks policies up, keeps the leader's state for each, and commits changes. */
#include "master/policy/policy.h"

#include <stdio.h>

#include "master/lookup/collections.h"
#include "master/policy/settings.h"
#include "master/topology/collection_totals.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

/* ---- what a policy says ---- */

const struct collection_policy *policy_find(const struct policies *policies, const char *collection)
{
    const struct fsm_policies *all = &raft_cluster_fsm(policies->raft)->policies;

    if (all->count == 0)
        return NULL;
    struct collection_totals *totals = collection_totals_find(policies->topology, collection); /* cheaper than hashing */

    return fsm_policies_find(all, totals != NULL ? collection_totals_hash(totals) : fsm_collection_hash(collection));
}

bool policy_enforces(const struct topology *t, const struct collection_policy *p, enum policy_field field)
{
    if (!policy_sets(p, field))
        return false;
    if (field == POLICY_CODE)
        return p->code.k == 0 || !collection_holds_journals(topology_collection_role(t, p->collection));
    return (field & (POLICY_TTL | POLICY_QUOTA)) == 0 || topology_collection_role(t, p->collection) == COLLECTION_USER;
}

bool policy_shortens(const struct topology *t, const struct collection_policy *p, struct ttl ttl)
{
    return policy_enforces(t, p, POLICY_TTL) && (ttl_is_none(ttl) || ttl_minutes(ttl) > ttl_minutes(p->ttl));
}

bool policy_admits(const struct policies *policies, const struct volume_layout *l)
{
    const struct collection_policy *p = policy_find(policies, l->collection);
    uint8_t type;

    if (policy_sets(p, POLICY_REPLICATION) && replica_placement_to_byte(p->replication) != replica_placement_to_byte(l->placement))
        return false;
    if (policy_sets(p, POLICY_DISK) &&
        !(disk_types_find(&policies->topology->disk_types, bytes_str(p->disk), &type) && type == l->disk_type))
        return false;
    return !policy_shortens(policies->topology, p, l->ttl);
}

bool policy_names_disk_type(const struct collection_policy *p, const struct volume_layout *l)
{
    if (!policy_sets(p, POLICY_DISK) || l->disk_type == DISK_TYPE_ANY)
        return false;
    const char *name = l->topology->disk_types.names[l->disk_type];

    return strcmp(name, p->disk) == 0 || (policy_sets(p, POLICY_COLD_DISK) && strcmp(name, p->cold_disk) == 0);
}

static void put_code(const struct code_policy *code, struct jsonw *w)
{
    jsonw_put_str(w, "Code", code_name(code->k, code->m).text);
    if (code->k == 0)
        return;
    jsonw_put_u64(w, "Survive", code->survive);
    jsonw_put_str(w, "Domain", failure_domain_name(code->domain));
    jsonw_put_u64(w, "QuietSeconds", code->quiet_s);
}

static void put_settings(const struct topology *t, const struct collection_policy *p, uint32_t which, struct jsonw *w)
{
    for (const struct policy_setting *s = policy_settings; s->bit != 0; s++)
        if ((s->bit & which) != 0 && policy_enforces(t, p, s->bit))
            field_put(w, &s->field, p);
}

void policy_json(struct policies *policies, const struct collection_policy *p, struct jsonw *w)
{
    jsonw_put_object(w, "Policy");
    put_settings(policies->topology, p, POLICY_SETTINGS & ~POLICY_QUOTA, w);
    if (policy_enforces(policies->topology, p, POLICY_CODE))
        put_code(&p->code, w);
    put_settings(policies->topology, p, POLICY_QUOTA, w);
    if (policy_enforces(policies->topology, p, POLICY_QUOTA))
        jsonw_put_u64(w, "UsedBytes", quota_usage(policies, p));
    jsonw_object_end(w);
}

/* ---- the leader's state ---- */

struct policy_state *policy_state_of(struct policies *all, const struct collection_policy *p)
{
    uint32_t at = lower_bound_u64(all->states, sizeof *all->states, all->count, p->hash);

    if (at < all->count && all->states[at].hash == p->hash)
        return &all->states[at];
    if (!master_leads(all->self) || !ARRAY_RESERVE(all->states, all->cap, all->count + 1))
        return NULL;
    ARRAY_INSERT(all->states, all->count, at, (struct policy_state){.hash = p->hash});
    return &all->states[at];
}

static void drop_outdated_states(struct policies *all)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < all->count && master_leads(all->self); i++) {
        const struct collection_policy *p = fsm_policies_find(&raft_cluster_fsm(all->raft)->policies, all->states[i].hash);

        if (!policy_sets(p, POLICY_QUOTA))
            all->states[i].quota = (struct quota_state){0};
        if (!policy_sets(p, POLICY_TTL))
            all->states[i].expiry = (struct expiry_state){0};
        if (p != NULL)
            memmove(&all->states[kept++], &all->states[i], sizeof *all->states);
    }
    all->count = kept;
}

/* ---- commits ---- */

int policy_commit(struct policies *policies, const struct policy_commit *c, char why[RAFT_TEXT_MAX])
{
    struct entry e = {.op = ENTRY_POLICY, .policy_change = c->change};
    int rc = policies->self->draining ? DFS_ECANCELLED : raft_cluster_propose(policies->raft, &e, c->done, c->arg);

    snprintf(why, RAFT_TEXT_MAX, "%s", rc == DFS_ECANCELLED ? "the master is stopping" : dfs_err_text(rc));
    return rc;
}

/* ---- the master's calls ---- */

void policies_init(struct policies *policies)
{
    expiry_init(policies);
}

void policies_update(struct policies *policies)
{
    drop_outdated_states(policies);
    policy_limits_update(policies, &policies->limits);
}

void policies_sweep(struct policies *policies)
{
    policies_update(policies);
    if (!master_leads(policies->self) || policies->self->draining)
        return;
    quota_sweep(policies);
    expiry_sweep(policies);
}

void policies_stop(struct policies *policies)
{
    expiry_stop(policies);
}

void policies_release(struct policies *p)
{
    free(p->states);
    policy_limits_release(&p->limits);
}
