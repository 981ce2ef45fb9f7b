/* Searches the layouts and the Raft log for collections. */
#include "master/lookup/collections.h"

#include <string.h>

#include "master/lookup/lookup.h"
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

bool collection_layout_exists(const struct lookups *lookups, struct volume_layout *l)
{
    const struct fsm *fsm = raft_cluster_fsm(lookups->raft);
    struct set_record set;

    if (l->volume_count > 0)
        return true;
    if (l->offline_volume_id == 0 || lookups->topology->nodes_away == 0)
        return false;
    /* All sets are searched only when that volume has been deleted or written off. */
    if (!fsm_sets_find(&fsm->sets, l->offline_volume_id, &set) || (set.flags & SET_IS_DELETED) != 0)
        l->offline_volume_id = fsm_sets_in_collection(&fsm->sets, collection_hash_of(l));
    return l->offline_volume_id != 0;
}

static int match_hash(struct volume_layout *l, void *arg)
{
    struct search *s = arg;

    s->name = collection_hash_of(l) == s->hash ? l->collection : NULL;
    return s->name != NULL;
}

const char *collection_name_of(struct lookups *lookups, uint64_t hash)
{
    const struct collection_policy *policy = fsm_policies_find(&raft_cluster_fsm(lookups->raft)->policies, hash);
    struct search s = {.hash = hash};

    if (policy != NULL)
        return policy->collection;
    volume_layout_each(lookups->topology, match_hash, &s);
    return s.name;
}

static int match_name(struct volume_layout *l, void *arg)
{
    const struct search *s = arg;

    return l->volume_count > 0 && strcmp(l->collection, s->name) == 0;
}

/* The log also knows the servers that went down before this master started.  Searching it takes time by the number of volumes, so
 * that is done only while some may be offline. */
static bool is_offline(const struct lookups *lookups, const struct search *s)
{
    const struct fsm *fsm = raft_cluster_fsm(lookups->raft);

    if (lookup_lacks_directory(lookups))
        return true;
    if (lookups->topology->nodes_away == 0 && lookups->are_all_available(lookups->arg))
        return false;
    return fsm_sets_in_collection(&fsm->sets, fsm_collection_hash(s->name)) != 0;
}

int collection_find(struct lookups *lookups, struct bytes name, char text[COLLECTION_NAME_MAX + 1])
{
    struct search s = {.name = text};

    if (collection_name_text(name, text) != 0)
        return DFS_EINVAL;
    if (volume_layout_each(lookups->topology, match_name, &s) != 0)
        return 0;
    return lookup_may_miss(lookups) ? DFS_EAGAIN : is_offline(lookups, &s) ? DFS_EUNAVAILABLE : DFS_ENOTFOUND;
}
