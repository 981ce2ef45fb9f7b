/* The hot type is short below the target of the policy for space, or with less than a tenth of its slots. */
#include "master/policy/tiers.h"

#include "master/growth/usable_slots.h"
#include "master/policy/policy.h"

#define FREE_SLOTS_DIVISOR 10u

bool cold_disk_type(const struct collection_policy *p, const struct disk_types *types, uint8_t *out)
{
    return policy_sets(p, POLICY_DISK) && policy_sets(p, POLICY_COLD_DISK) && disk_types_find(types, bytes_str(p->cold_disk), out);
}

static uint64_t excess(uint64_t value, uint64_t limit)
{
    return value - min_u64(value, limit);
}

/* Maintenance and drains do not change the slots that count.  Those that are kept from that role count as used. */
static void count_slots(const struct topology *t, uint8_t disk_type, enum collection_role role, uint64_t copies,
                        struct cold_pressure *out)
{
    uint64_t slots = 0, used_slots = 0;

    TOPOLOGY_FOREACH_NODE (n, t) {
        if (!n->up)
            continue;
        slots += data_node_disks(n, disk_type).max_volumes;
        used_slots += data_node_disks(n, disk_type).volume_count;
        used_slots += data_node_free_slots_on(n, disk_type) - usable_slots(t, n, disk_type, role);
    }
    uint64_t needed_slots = used_slots + max_u64(slots / FREE_SLOTS_DIVISOR, copies);

    if (slots > 0)
        out->lacking_volumes = (excess(needed_slots, slots) + copies - 1) / copies;
    out->has_spare_slots = needed_slots + copies <= slots;
}

struct cold_pressure cold_pressure_of(struct policies *policies, const struct collection_policy *p)
{
    struct replica_placement rp = policy_sets(p, POLICY_REPLICATION) ? p->replication : policies->self->default_placement;
    struct cold_pressure pressure = {.space = policy_room_of_hot_type(policies, p->collection)};
    uint64_t wanted_bytes = max_u64(space_target_bytes(pressure.space), pressure.space.awaited_bytes);
    uint8_t disk_type;

    pressure.lacking_bytes = excess(wanted_bytes, pressure.space.room_bytes);
    if (disk_types_find(&policies->topology->disk_types, bytes_str(p->disk), &disk_type))
        count_slots(policies->topology, disk_type, topology_collection_role(policies->topology, p->collection),
                    replica_placement_copies(rp), &pressure);
    return pressure;
}
