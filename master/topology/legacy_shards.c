/* Keeps each server's list of SeaweedFS's shards. */
#include "master/topology/legacy_shards.h"

#include <search.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/order.h"

static uint32_t count_of(const struct legacy_holdings *all)
{
    return all != NULL ? all->count : 0;
}

static struct legacy_holding *find(struct legacy_holdings *all, uint32_t volume_id)
{
    uint32_t at = all != NULL ? lower_bound_u32(all->v, sizeof *all->v, all->count, volume_id) : 0;

    return at < count_of(all) && all->v[at].volume_id == volume_id ? &all->v[at] : NULL;
}

const struct legacy_holding *legacy_shards_find(const struct data_node *n, uint32_t volume_id)
{
    return find(n->legacy_shards, volume_id);
}

bool legacy_shards_in_collection(const struct data_node *n, const char *collection)
{
    for (uint32_t i = 0; i < count_of(n->legacy_shards); i++)
        if (strcmp(n->legacy_shards->v[i].collection, collection) == 0)
            return true;
    return false;
}

bool legacy_shards_anywhere(const struct topology *t, const char *collection)
{
    TOPOLOGY_FOREACH_NODE (n, t)
        if (legacy_shards_in_collection(n, collection))
            return true;
    return false;
}

uint64_t legacy_shards_count(const struct data_node *n)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < count_of(n->legacy_shards); i++)
        count += (unsigned)__builtin_popcount(n->legacy_shards->v[i].shards);
    return count;
}

/* Returns the server's one copy of the name, or NULL without memory. */
static const char *keep_name(struct data_node *n, const char *name)
{
    char *const *known = tfind(name, &n->legacy_names, order_by_text);
    char *copy = known == NULL ? strdup(name) : NULL;

    if (known != NULL)
        return *known;
    if (copy != NULL && tsearch(copy, &n->legacy_names, order_by_text) != NULL)
        return copy;
    free(copy);
    return NULL;
}

/* Returns false without memory. */
static bool append(struct data_node *n, struct legacy_holdings *all, MasterPb__VolumeEcShardInformationMessage *const *list,
                   size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const MasterPb__VolumeEcShardInformationMessage *m = list[i];
        struct legacy_holding *h = &all->v[all->count];
        char name[COLLECTION_NAME_MAX + 1];

        if (m->id == 0 || collection_name_text(bytes_str(m->collection), name) != 0)
            continue;
        *h = (struct legacy_holding){m->id, m->ec_index_bits, keep_name(n, name), (uint64_t)m->encode_ts_ns, m->held, false, {0}};
        if (h->collection == NULL)
            return false;
        h->closed =
            m->closed_replication[0] != '\0' && replica_placement_parse(bytes_str(m->closed_replication), &h->replication) == 0;
        all->count++;
    }
    return true;
}

/* SeaweedFS lists a volume once for each disk. */
static void merge_duplicates(struct legacy_holdings *all)
{
    uint32_t kept = 0;

    qsort(all->v, all->count, sizeof *all->v, order_by_u32);
    for (const struct legacy_holding *h = all->v; h < all->v + all->count; h++) {
        if (kept == 0 || all->v[kept - 1].volume_id != h->volume_id) {
            all->v[kept++] = *h;
            continue;
        }
        all->v[kept - 1].shards |= h->shards;
        all->v[kept - 1].encoded_ns = max_u64(all->v[kept - 1].encoded_ns, h->encoded_ns);
    }
    all->count = kept;
}

static void remove_shards(struct legacy_holdings *all, const MasterPb__VolumeEcShardInformationMessage *m)
{
    struct legacy_holding *h = find(all, m->id);

    if (h == NULL || (h->shards &= ~m->ec_index_bits) != 0)
        return;
    ARRAY_REMOVE(all->v, all->count, (size_t)(h - all->v));
}

static bool are_equal(const struct legacy_holdings *a, const struct legacy_holdings *b)
{
    if (count_of(a) != count_of(b))
        return false;
    for (uint32_t i = 0; i < count_of(a); i++) {
        const struct legacy_holding *x = &a->v[i], *y = &b->v[i];

        if (x->volume_id != y->volume_id || x->shards != y->shards || x->encoded_ns != y->encoded_ns || x->held != y->held ||
            x->closed != y->closed)
            return false;
    }
    return true;
}

bool legacy_shards_take(struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool is_list = hb->n_ec_shards > 0 || hb->has_no_ec_shards;
    uint32_t kept = is_list ? 0 : count_of(n->legacy_shards);

    if (is_list)
        n->adopts_shards = hb->adopts_shards;
    if (hb->n_ec_shards + hb->n_new_ec_shards == 0 && (n->legacy_shards == NULL || (!is_list && hb->n_deleted_ec_shards == 0)))
        return false;
    struct legacy_holdings *all = malloc(sizeof *all + (kept + hb->n_ec_shards + hb->n_new_ec_shards) * sizeof *all->v);
    if (all != NULL)
        all->count = kept;
    if (all != NULL && kept > 0)
        memcpy(all->v, n->legacy_shards->v, kept * sizeof *all->v);
    if (all == NULL || !append(n, all, hb->ec_shards, hb->n_ec_shards) || !append(n, all, hb->new_ec_shards, hb->n_new_ec_shards)) {
        free(all);
        n->adopts_shards = false;
        return false;
    }
    merge_duplicates(all);
    for (size_t i = 0; i < hb->n_deleted_ec_shards; i++)
        remove_shards(all, hb->deleted_ec_shards[i]);

    bool changed = !are_equal(n->legacy_shards, all);
    free(n->legacy_shards);
    n->legacy_shards = all->count > 0 ? all : NULL;
    if (all->count == 0) {
        free(all);
        tdestroy(n->legacy_names, free);
        n->legacy_names = NULL;
    }
    return changed;
}
