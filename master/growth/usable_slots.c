/* Subtracts the gateways' slots from those that a server has now or will add by itself under `-max 0`. */
#include "master/growth/usable_slots.h"

#include "master/topology/disk_report.h"
#include "master/topology/volume_layout.h"
#include "net/cluster/gateway_slots.h"
#include "net/keyring.h"

static uint64_t kept_for_gateways(const struct topology *t, const struct data_node *n, uint8_t disk_type)
{
    const char *log = t->gateway_collections.log;
    bool has_gateways = log != NULL && log[0] != '\0';
    struct node_disks disks = data_node_disks(n, disk_type);

    /* Slots that blobs really fill are the capacity for which the operator has set -max. */
    if (!has_gateways && disks.stored_bytes / max_u64(disks.volume_count, 1) >= t->size_limit_bytes / 2)
        return 0;
    return gateway_slots(disks.max_volumes, has_gateways);
}

/* The free slots that remain after `others` and the gateways' slots. */
static uint64_t slots_beyond(const struct topology *t, const struct data_node *n, uint8_t disk_type, enum collection_role role,
                             uint64_t others)
{
    uint64_t free_slots = data_node_free_slots_on(n, disk_type);

    if (role == COLLECTION_USER && free_slots > 0 && n->keeps_sets && keyring_enforced()) {
        uint64_t in_reach = data_node_trial_slots(n, disk_type, 0);

        free_slots = min_u64(free_slots, in_reach - min_u64(in_reach, kept_for_gateways(t, n, disk_type)));
    }
    return free_slots - min_u64(free_slots, others);
}

uint64_t usable_slots(const struct topology *t, const struct data_node *n, uint8_t disk_type, enum collection_role role)
{
    return slots_beyond(t, n, disk_type, role, 0);
}

uint64_t usable_slots_to_spare(const struct volume_layout *l, const struct data_node *n)
{
    const struct topology *t = l->topology;
    uint64_t kept = data_node_kept_slots(n, l->disk_type);

    if (t->nodes_slow > 0 && l->survey.servers == 0 && t->nodes_up >= t->nodes_slow + replica_placement_copies(l->placement))
        kept = min_u64(kept, 1);
    return slots_beyond(t, n, l->disk_type, volume_layout_role(l), kept);
}
