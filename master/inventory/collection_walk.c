/* Merges the three tables that know of collections: the layouts, the policies and the replica sets.  Each pass over them selects
 * the next COLLECTIONS_PER_PASS hashes, so the memory is bounded.  A scan of the volumes then finds the worst one of each. */
#include "master/inventory/collection_walk.h"

#include <stdlib.h>

#include "master/coding/coding.h"
#include "master/inventory/inventory.h"
#include "master/inventory/volume_severity.h"
#include "master/lookup/collections.h"
#include "master/policy/quota.h"
#include "master/repair/planner.h"
#include "master/topology/collection_totals.h"
#include "master/topology/volume_layout.h"
#include "needle/order.h"
#include "needle/superblock.h"

#define COLLECTIONS_PER_PASS 1024u

const char *const collection_state_names[] = {
    "ok", "empty", "unavailable", "partly-unavailable", "converting", "over-quota", "under-replicated", NULL,
};

struct found_collection {
    uint64_t hash;
    bool has_name;
    bool has_unreadable, has_under_replicated; /* among the volumes that some server reports */
    char name[COLLECTION_NAME_MAX + 1];
    uint32_t replication_count;
    char replications[COLLECTION_REPLICATIONS_MAX][4];
};

void collection_walk_init(struct collection_walk *w, uint64_t first, uint64_t last)
{
    *w = (struct collection_walk){
        .first = first,
        .last = last,
        .found = {.order = order_by_u64, .row_bytes = sizeof(struct found_collection), .limit = COLLECTIONS_PER_PASS},
    };
}

void collection_walk_release(struct collection_walk *w)
{
    selection_clear(&w->found);
}

/* name may be NULL.  Returns NULL if the collection is not part of this pass. */
static struct found_collection *offer(struct collection_walk *w, uint64_t hash, const char *name)
{
    struct found_collection *c = hash >= w->first && hash <= w->last ? selection_get(&w->found, &hash, sizeof hash) : NULL;

    if (c != NULL && name != NULL && !c->has_name) {
        memcpy(c->name, name, sizeof c->name);
        c->has_name = true;
    }
    return c;
}

static void offer_layout(struct collection_walk *w, struct volume_layout *l)
{
    struct found_collection *c = offer(w, collection_hash_of(l), l->collection);

    if (c == NULL)
        return;
    if (l->volume_count == 0 || c->replication_count == COLLECTION_REPLICATIONS_MAX)
        return;
    replica_placement_format(l->placement, c->replications[c->replication_count]);
    for (uint32_t i = 0; i < c->replication_count; i++)
        if (strcmp(c->replications[i], c->replications[c->replication_count]) == 0)
            return;
    qsort(c->replications, ++c->replication_count, sizeof *c->replications, order_by_text);
}

/* Offers the next element of an array that is sorted by hash.  Returns false when this pass needs no more of them. */
static bool offer_next(struct collection_walk *w, const uint64_t *hash, const char *name)
{
    if (hash == NULL || offer(w, *hash, name) == NULL || *hash == UINT64_MAX)
        return false;
    w->cursor = *hash + 1;
    return true;
}

static bool offer_next_policy(struct collection_walk *w, const struct fsm_policies *p)
{
    uint32_t at = lower_bound_u64(p->all, sizeof *p->all, p->count, w->cursor);

    return at < p->count && offer_next(w, &p->all[at].hash, p->all[at].collection);
}

static bool offer_next_of_sets(struct collection_walk *w, const struct fsm_sets *s)
{
    uint32_t at = lower_bound_u64(s->collections, sizeof *s->collections, s->collection_count, w->cursor);

    return at < s->collection_count && offer_next(w, &s->collections[at].collection, NULL);
}

static void offer_volume(struct topo_volume *v, void *arg)
{
    enum severity severity = volume_severity(v);

    if (severity == SEVERITY_FINE)
        return;
    struct found_collection *c = offer(arg, collection_hash_of(v->layout), v->layout->collection);

    if (c == NULL)
        return;
    c->has_unreadable |= severity == SEVERITY_UNREADABLE;
    c->has_under_replicated |= severity == SEVERITY_AT_RISK;
}

static bool offer_next_volumes(struct collection_walk *w, struct topology *t)
{
    uint32_t cursor = (uint32_t)w->cursor;
    bool has_more = topology_scan(t, &cursor, offer_volume, w);

    w->cursor = cursor;
    return has_more;
}

/* A volume also has a set without being reported while it is created, and for a while after its ttl has expired. */
static uint32_t count_offline(const struct inventory *inventory, const struct collection_entry *e)
{
    uint32_t logged = fsm_sets_count(&raft_cluster_fsm(inventory->raft)->sets, e->hash);

    if (planner_ready(inventory->repair) && inventory->topology->nodes_away == 0 &&
        inventory->repair->repair_stats.with[TRAIT_UNAVAILABLE] == 0)
        return 0;
    return logged - (uint32_t)min_u64(logged, e->usage.volumes);
}

/* Returns false for a name that was only requested, or whose collection is gone. */
static bool describe(struct inventory *inventory, const struct found_collection *c, struct collection_entry *e)
{
    const struct collection_totals *totals = c->has_name ? collection_totals_find(inventory->topology, c->name) : NULL;
    const struct fsm *fsm = raft_cluster_fsm(inventory->raft);

    *e = (struct collection_entry){
        .hash = c->hash,
        .name = c->has_name ? c->name : NULL,
        .role = topology_collection_role(inventory->topology, c->name),
        .replication_count = c->replication_count,
        .policy = fsm_policies_find(&fsm->policies, c->hash),
    };
    memcpy(e->replications, c->replications, sizeof e->replications);
    if (totals != NULL)
        e->usage = totals->usage;
    e->offline_volumes = count_offline(inventory, e);
    e->live_bytes = e->usage.bytes - min_u64(e->usage.bytes, e->usage.volumes * SUPERBLOCK_BYTES);
    if (e->offline_volumes > 0 || c->has_unreadable)
        e->states = e->usage.volumes > 0 ? 1u << COLLECTION_PARTLY_UNAVAILABLE : 1u << COLLECTION_UNAVAILABLE;
    else
        e->states = e->usage.volumes > 0 ? 1u << COLLECTION_OK : 1u << COLLECTION_EMPTY;
    if (c->has_under_replicated || coding_counts_of(inventory->coding, c->hash).degraded > 0)
        e->states |= 1u << COLLECTION_UNDER_REPLICATED;
    if (e->policy == NULL)
        return e->states != 1u << COLLECTION_EMPTY;
    if (policy_sets(e->policy, POLICY_REPLICATION | POLICY_DISK))
        e->conversion = conversion_progress(inventory->repair, e->hash);
    if (e->conversion.volumes > 0)
        e->states |= 1u << COLLECTION_CONVERTING;
    if (quota_is_reached(inventory->policies, e->policy))
        e->states |= 1u << COLLECTION_OVER_QUOTA;
    return true;
}

static enum walk_result visit(struct collection_walk *w, struct inventory *inventory, struct collection_entry *out)
{
    const struct found_collection *c;

    if (w->found.failed)
        return WALK_OUT_OF_MEMORY;
    if (w->cursor < w->found.count)
        return describe(inventory, w->found.rows[w->cursor++], out) ? WALK_ENTRY : WALK_BUSY;
    if (!w->found.has_more)
        return WALK_DONE;
    c = w->found.rows[w->found.count - 1];
    w->first = c->hash + 1;
    w->phase = PHASE_LAYOUTS;
    w->cursor = 0;
    selection_clear(&w->found);
    return WALK_BUSY;
}

enum walk_result collection_walk_step(struct collection_walk *w, struct inventory *inventory, struct collection_entry *out)
{
    const struct fsm *fsm = raft_cluster_fsm(inventory->raft);
    bool has_more = false;

    switch (w->phase) {
    case PHASE_LAYOUTS:
        for (struct volume_layout *l = inventory->topology->layouts[w->cursor]; l != NULL; l = l->next)
            offer_layout(w, l);
        has_more = ++w->cursor < TOPOLOGY_LAYOUT_BUCKETS;
        break;
    case PHASE_POLICIES:
        has_more = offer_next_policy(w, &fsm->policies);
        break;
    case PHASE_SETS:
        has_more = offer_next_of_sets(w, &fsm->sets);
        break;
    case PHASE_VOLUMES:
        has_more = offer_next_volumes(w, inventory->topology);
        break;
    case PHASE_VISIT:
        return visit(w, inventory, out);
    }
    if (!has_more) {
        w->phase++;
        w->cursor = w->phase >= PHASE_VOLUMES ? 0 : w->first;
    }
    return WALK_BUSY;
}
