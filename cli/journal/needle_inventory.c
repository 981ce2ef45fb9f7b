#include "cli/journal/needle_inventory.h"

#include <stdio.h>

#include "gateway/service/grants.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/cluster/collection_role.h"

bool needle_inventory_mark(struct needle_inventory *inventory, const struct fid *first, uint32_t count)
{
    const struct fid *v = inventory->needles.v;
    size_t low = lower_bound(first, v, inventory->needles.count, sizeof *v, order_by_fid);
    bool has_first = false;

    for (; low < inventory->needles.count && v[low].volume_id == first->volume_id && v[low].key - first->key < count; low++) {
        inventory->is_known[low] = true;
        has_first |= v[low].key == first->key && (inventory->lacks_cookies || v[low].cookie == first->cookie);
    }
    return has_first;
}

/* An id that a row has named is no longer the grant's, so its needle is an orphan if that row has lost it. */
int needle_inventory_mark_grant(struct needle_inventory *inventory, struct arena *arena, struct bytes value)
{
    const Grants__Grant *grant = arena_unpack(arena, &grants__grant__descriptor, value);

    if (grant == NULL || !grant_is_valid(grant))
        return DFS_ECORRUPT;
    for (uint32_t i = 0; i < grant->count; i++)
        if (!grant_is_used(grant, i))
            (void)needle_inventory_mark(inventory, &(struct fid){.volume_id = grant->volume, .key = grant->first_key + i}, 1);
    return 0;
}

int needle_inventory_add_volume(struct needle_inventory *inventory, uint32_t id, const char *collection)
{
    if (!collection_is_derived(collection))
        return 0;
    if (!ARRAY_RESERVE(inventory->derived.v, inventory->derived.cap, inventory->derived.count + 1))
        return DFS_ENOMEM;
    struct derived_volume *added = &inventory->derived.v[inventory->derived.count++];

    added->id = id;
    snprintf(added->collection, sizeof added->collection, "%s", collection);
    return 0;
}

const char *needle_inventory_collection(const struct needle_inventory *inventory, uint32_t volume_id)
{
    const struct derived_volume *v = inventory->derived.v;
    size_t at = lower_bound(&volume_id, v, inventory->derived.count, sizeof *v, order_by_u32);

    return at < inventory->derived.count && v[at].id == volume_id ? v[at].collection : "";
}
