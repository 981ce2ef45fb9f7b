/* Finds the disk types that policies name, and decides whether a collection without a type can do without them. */
#include "master/policy/spill_limit.h"

#include "master/growth/volume_growth.h"
#include "master/policy/policy.h"
#include "master/topology/rack_census.h"
#include "needle/err.h"

static_assert(DISK_TYPES_MAX <= 64, "a spill_limit has a bit for each type");

static uint64_t bit_of(const struct disk_types *types, const char *name)
{
    uint8_t type;

    return disk_types_find(types, bytes_str(name), &type) && type != DISK_TYPE_HDD ? UINT64_C(1) << type : 0;
}

static uint64_t named_types(const struct policies *policies)
{
    const struct fsm_policies *all = &raft_cluster_fsm(policies->raft)->policies;
    uint64_t types = 0;

    for (uint32_t i = 0; i < all->count; i++) {
        if (policy_sets(&all->all[i], POLICY_DISK))
            types |= bit_of(&policies->topology->disk_types, all->all[i].disk);
        if (policy_sets(&all->all[i], POLICY_COLD_DISK))
            types |= bit_of(&policies->topology->disk_types, all->all[i].cold_disk);
    }
    return types;
}

/* Whether only space or slots can keep a new volume from that type.  If some of its servers are missing and the others have
 * room, that is an outage, in which a complete volume on another type is better than a degraded one. */
static bool lacks_at_most_room(struct policies *policies, struct replica_placement rp, uint8_t disk_type)
{
    uint32_t wanted = replica_placement_copies(rp);
    struct rack_census census;

    if (rack_census_take_on(policies->topology, disk_type, NULL, NULL, &census) != 0)
        return false;
    uint32_t fit = rack_census_fit(&census, rp, (struct rack_range){0});

    rack_census_release(&census);
    if (fit >= wanted)
        return true;
    return fit >= min_replicas_required(raft_cluster_fsm(policies->raft)->min_replicas, wanted) &&
           volume_growth_check(policies->grower, rp, disk_type) == DFS_ENOSPC;
}

struct spill_limit spill_limit_of(struct policies *policies, enum collection_role role, struct replica_placement rp)
{
    struct spill_limit limit = {0};

    if (role == COLLECTION_USER || role == COLLECTION_JOURNAL_LOG || policies->topology->disk_types.last == DISK_TYPE_HDD)
        return limit;
    limit.barred_types = named_types(policies);
    for (; limit.barred_types != 0 && limit.home_type <= policies->topology->disk_types.last; limit.home_type++)
        if (!spill_limit_bars(limit, limit.home_type) && lacks_at_most_room(policies, rp, limit.home_type))
            return limit;
    return (struct spill_limit){0};
}
