/* Searches the layouts and the Raft log for collections. */
#include "master/lookup/collections.h"

#include <string.h>

#include "master/lookup/lookup.h"
#include "master/master.h"
#include "master/repair/planner.h"
#include "master/topology/collection_totals.h"
#include "needle/err.h"

struct search {
    const char *name;
    uint64_t hash;
};

uint64_t collection_totals_hash(struct collection_totals *totals)
{
    if (totals->hash == 0)
        totals->hash = fsm_collection_hash(totals->name);
    return totals->hash;
}

uint64_t collection_hash_of(const struct volume_layout *l)
{
    return collection_totals_hash(l->totals);
}

bool collection_layout_exists(const struct master_server *m, struct volume_layout *l)
{
    const struct fsm *a = raft_cluster_fsm(m->raft);
    struct set_record set;

    if (l->volume_count > 0)
        return true;
    if (l->offline_volume_id == 0 || m->topology.nodes_away == 0)
        return false;
    /* All sets are searched only when that volume has been deleted or written off. */
    if (!fsm_sets_find(&a->sets, l->offline_volume_id, &set) || (set.flags & SET_IS_DELETED) != 0)
        l->offline_volume_id = fsm_sets_in_collection(&a->sets, collection_hash_of(l));
    return l->offline_volume_id != 0;
}

static int match_hash(struct volume_layout *l, void *arg)
{
    struct search *s = arg;

    s->name = collection_hash_of(l) == s->hash ? l->collection : NULL;
    return s->name != NULL;
}

const char *collection_name_of(struct master_server *m, uint64_t hash)
{
    const struct collection_policy *policy = fsm_policies_find(&raft_cluster_fsm(m->raft)->policies, hash);
    struct search s = {.hash = hash};

    if (policy != NULL)
        return policy->collection;
    volume_layout_each(&m->topology, match_hash, &s);
    return s.name;
}

static int match_name(struct volume_layout *l, void *arg)
{
    const struct search *s = arg;

    return l->volume_count > 0 && strcmp(l->collection, s->name) == 0;
}

/* The log also knows the servers that went down before this master started.  Searching it takes time by the number of volumes, so
 * that is done only while some may be offline. */
static bool is_offline(const struct master_server *m, const struct search *s)
{
    const struct fsm *a = raft_cluster_fsm(m->raft);

    if (lookup_lacks_directory(m))
        return true;
    if (m->topology.nodes_away == 0 && planner_ready(m->repair) && m->repair->repair_stats.with[TRAIT_UNAVAILABLE] == 0)
        return false;
    return fsm_sets_in_collection(&a->sets, fsm_collection_hash(s->name)) != 0;
}

int collection_find(struct master_server *m, struct bytes name, char text[COLLECTION_NAME_MAX + 1])
{
    struct search s = {.name = text};

    if (collection_name_text(name, text) != 0)
        return DFS_EINVAL;
    if (volume_layout_each(&m->topology, match_name, &s) != 0)
        return 0;
    return lookup_may_miss(m) ? DFS_EAGAIN : is_offline(m, &s) ? DFS_EUNAVAILABLE : DFS_ENOTFOUND;
}
