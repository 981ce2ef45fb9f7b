/* Tries the disk types in turn.  Mixed volumes come last, so their layout grows only while no single type can hold a volume,
 * and what it creates is mixed. */
#include "master/assign/default_disk_type.h"

#include "master/policy/spill_limit.h"

/* The first type that a running server has slots of: an error then says what these disks lack. */
static uint8_t first_disk_type(const struct topology *t)
{
    for (uint8_t type = 0; type <= t->disk_types.last; type++) {
        struct topology_sums sums;

        topology_sums_on(t, type, &sums);
        if (sums.max_volumes > 0)
            return type;
    }
    return DISK_TYPE_HDD;
}

/* The type with that position in the order of trial, from 0 to one beyond the last type. */
static uint8_t type_at(const struct topology *t, unsigned position)
{
    return position <= t->disk_types.last ? (uint8_t)position : DISK_TYPE_ANY;
}

uint8_t default_disk_type(const struct assign *a, const char *collection, struct replica_placement rp, struct ttl ttl)
{
    struct assigner *assigner = a->assigner;
    const struct placement_filter *f = &a->filter;
    struct topology *t = assigner->topology;
    unsigned end = t->disk_types.last + 2u;
    bool may_use_any_type = a->is_for_tables && f->role == COLLECTION_JOURNAL_DATA;
    struct spill_limit limit = {0};

    if (t->disk_types.last == DISK_TYPE_HDD)
        return DISK_TYPE_HDD;
    for (unsigned i = 0; i < end; i++) {
        uint8_t type = type_at(t, i);
        struct volume_layout *l = volume_layout_find(t, bytes_str(collection), rp, ttl, type);

        if (spill_limit_bars(limit, type))
            continue;
        if (l != NULL && (volume_growth_active(l) || (!a->grows && volume_layout_reaches(l, f))))
            return type;
        if (volume_growth_can_place(assigner->grower, rp, type, f))
            return type;
        if (type == DISK_TYPE_HDD && !may_use_any_type) /* hdd is never barred, so most assigns are spared this */
            limit = spill_limit_of(assigner->policies, f->role, rp);
    }
    for (unsigned i = 0; i < end; i++) /* only a degraded volume is left */
        if (!spill_limit_bars(limit, type_at(t, i)) &&
            volume_growth_check_for(assigner->grower, rp, type_at(t, i), f->role == COLLECTION_USER) == 0)
            return type_at(t, i);
    return limit.barred_types != 0 ? limit.home_type : first_disk_type(t);
}
