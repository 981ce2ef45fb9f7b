#include "gateway/tools/journal/needle_inventory.h"

#include <stdio.h>

#include "gateway/service/grants.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/cluster/collection_role.h"

struct listed_needle {
    uint64_t volume_id, key;
    uint32_t cookie;
    bool is_known;
};

static const struct listed_needle *needle_at(struct needle_inventory *inventory, uint64_t index)
{
    return paged_array_get(&inventory->needles, index);
}

static uint64_t first_from(struct needle_inventory *inventory, const struct fid *fid)
{
    return paged_array_lower_bound(&inventory->needles, (struct paged_key){{fid->volume_id, fid->key}});
}

/* Whether the index is that of one of `count` consecutive ids. */
static bool is_in_run(struct needle_inventory *inventory, uint64_t index, const struct fid *first, uint32_t count)
{
    if (index == inventory->needles.count)
        return false;
    const struct listed_needle *n = needle_at(inventory, index);

    return n->volume_id == first->volume_id && n->key - first->key < count;
}

int needle_inventory_add(struct needle_inventory *inventory, const struct fid *fid)
{
    struct listed_needle n;

    memset(&n, 0, sizeof n); /* its padding is part of the key */
    n.volume_id = fid->volume_id;
    n.key = fid->key;
    n.cookie = fid->cookie;
    return paged_array_append(&inventory->needles, &n, sizeof n);
}

int needle_inventory_sort(struct needle_inventory *inventory, uint64_t *count)
{
    struct listed_needle last = {0};

    *count = 0;
    (void)paged_array_sort(&inventory->needles);
    for (uint64_t i = 0; i < inventory->needles.count; i++) {
        const struct listed_needle *n = needle_at(inventory, i);

        *count += i == 0 || n->volume_id != last.volume_id || n->key != last.key;
        last = *n;
    }
    return inventory->needles.rc;
}

bool needle_inventory_mark(struct needle_inventory *inventory, const struct fid *first, uint32_t count)
{
    bool has_first = false;

    for (uint64_t i = first_from(inventory, first); is_in_run(inventory, i, first, count); i++) {
        struct listed_needle *n = paged_array_edit(&inventory->needles, i);

        n->is_known = true;
        has_first |= n->key == first->key && n->cookie == first->cookie;
    }
    return has_first;
}

bool needle_inventory_is_known(struct needle_inventory *inventory, const struct fid *fid)
{
    uint64_t index = first_from(inventory, fid);

    return is_in_run(inventory, index, fid, 1) && needle_at(inventory, index)->is_known;
}

int needle_inventory_list_unknown(struct needle_inventory *inventory, struct fid_list *out)
{
    int rc = 0;

    for (uint64_t i = 0; i < inventory->needles.count && rc == 0 && inventory->needles.rc == 0; i++) {
        const struct listed_needle *n = needle_at(inventory, i);

        if (!n->is_known)
            rc = fid_list_add(out, (struct fid){.volume_id = (uint32_t)n->volume_id, .key = n->key, .cookie = n->cookie}, 1);
    }
    return rc != 0 ? rc : inventory->needles.rc;
}

void needle_inventory_release(struct needle_inventory *inventory)
{
    paged_array_release(&inventory->needles);
    free(inventory->derived.v);
    *inventory = (struct needle_inventory){0};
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
