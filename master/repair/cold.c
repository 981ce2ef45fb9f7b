/* The rules for cold volumes. */
#include "master/repair/cold.h"

#include "master/topology/disk_report.h"
#include "master/topology/room.h"
#include "master/topology/volume_layout.h"
#include "net/cluster/space_policy.h"

/* Assigns prefer other volumes from 15/16 of the limit on, so few get beyond that. */
#define FULL_TENTHS        9u
#define RETURN_DIVISOR     10u
#define FREE_SLOTS_DIVISOR 10u

bool cold_disk_type(const struct collection_policy *p, const struct disk_types *types, uint8_t *out)
{
    return policy_sets(p, POLICY_DISK) && policy_sets(p, POLICY_COLD_DISK) && disk_types_find(types, bytes_str(p->cold_disk), out);
}

static bool is_full(const struct topo_volume *v)
{
    return topo_volume_size(v) >= v->layout->topology->size_limit_bytes / 10 * FULL_TENTHS;
}

/* A volume whose servers have not reported a time counts as new. */
static uint64_t last_put_s(const struct topo_volume *v)
{
    uint64_t time_s = topo_volume_work(v).last_put_s;

    if (time_s != 0)
        return time_s;
    for (uint32_t i = 0; i < v->replica_count; i++)
        time_s = max_u64(time_s, v->replicas[i].modified_s);
    return time_s != 0 ? time_s : UINT32_MAX;
}

static bool has_replica_on(const struct topo_volume *v, uint8_t disk_type)
{
    for (uint32_t i = 0; i < v->replica_count; i++)
        if (v->replicas[i].disk_type == disk_type)
            return true;
    return false;
}

static bool is_listed(const struct cold_oldest *oldest, uint32_t volume_id)
{
    for (uint32_t i = 0; oldest != NULL && i < oldest->count; i++)
        if (oldest->list[i].volume_id == volume_id)
            return true;
    return false;
}

bool cold_includes(const struct collection_policy *p, const struct cold_oldest *early, const struct topo_volume *v, uint64_t now_s)
{
    const struct topology *t = v->layout->topology;
    uint8_t cold_type;

    if (!cold_disk_type(p, &t->disk_types, &cold_type))
        return false;
    if (v->coded)
        return true;
    if (has_replica_on(v, cold_type))
        return topo_volume_size(v) >= t->size_limit_bytes / RETURN_DIVISOR;
    if (!is_full(v))
        return false;
    return (policy_sets(p, POLICY_COLD_AFTER) && last_put_s(v) + p->cold_after_s <= now_s) || is_listed(early, v->id);
}

/* ---- volumes that go early ---- */

void cold_oldest_offer(struct cold_oldest *oldest, const struct collection_policy *p, const struct topo_volume *v)
{
    uint8_t cold_type;

    if (!cold_disk_type(p, &v->layout->topology->disk_types, &cold_type) || v->layout->disk_type == cold_type || !is_full(v))
        return;
    uint64_t time_s = last_put_s(v);
    uint32_t at = oldest->count;

    while (at > 0 && oldest->list[at - 1].last_put_s > time_s)
        at--;
    if (at == COLD_EARLY_MAX)
        return;
    oldest->count = (uint32_t)min_u64(oldest->count + 1, COLD_EARLY_MAX);
    memmove(&oldest->list[at + 1], &oldest->list[at], (oldest->count - 1 - at) * sizeof oldest->list[0]);
    oldest->list[at].volume_id = v->id;
    oldest->list[at].last_put_s = time_s;
}

/* The sums over the online directories of one type.  Maintenance and drains do not change them. */
struct supply {
    struct space_state space; /* garbage and retired replicas count as room, because they are released first */
    uint64_t slots, used_slots;
};

static struct supply supply_of(const struct topology *t, uint8_t disk_type)
{
    struct supply s = {0};

    TOPOLOGY_FOREACH_NODE (n, t) {
        if (!n->up)
            continue;
        s.slots += data_node_disks(n, disk_type).max_volumes;
        s.used_slots += data_node_disks(n, disk_type).volume_count;
        for (const struct disk_report *d = n->disks; d < n->disks + n->disk_count; d++) {
            if (d->disk_type != disk_type || (d->state != DISK_REPORT_OK && d->state != DISK_REPORT_FULL))
                continue;
            struct collection_room room = room_of_disk(n, d, true);

            s.space.room_bytes += room.usable_bytes;
            s.space.capacity_bytes += room.capacity_bytes;
        }
    }
    return s;
}

static uint64_t divide_up(uint64_t value, uint64_t divisor)
{
    return value / divisor + (value % divisor != 0);
}

uint32_t cold_early_count(const struct topology *t, const struct collection_policy *p, struct replica_placement usual)
{
    uint64_t copies = replica_placement_copies(policy_sets(p, POLICY_REPLICATION) ? p->replication : usual);
    uint8_t disk_type;

    if (!disk_types_find(&t->disk_types, bytes_str(p->disk), &disk_type) || t->size_limit_bytes == 0)
        return 0;
    struct supply s = supply_of(t, disk_type);
    uint64_t target_bytes = space_target_bytes(s.space);
    uint64_t lacking_bytes = target_bytes - min_u64(target_bytes, s.space.room_bytes);
    uint64_t replicas = divide_up(lacking_bytes, t->size_limit_bytes);
    uint64_t needed_slots = s.used_slots + max_u64(s.slots / FREE_SLOTS_DIVISOR, copies);

    if (s.slots > 0 && needed_slots > s.slots)
        replicas = max_u64(replicas, needed_slots - s.slots);
    return (uint32_t)min_u64(divide_up(replicas, copies), COLD_EARLY_MAX);
}
