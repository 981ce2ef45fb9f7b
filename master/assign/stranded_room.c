/* Compares the servers that a new volume would get with those of the layout's open volumes. */
#include "master/assign/stranded_room.h"

#include <math.h>

#include "master/topology/room.h"

#define DISKS_MAX 32u
/* A new volume takes slots, so its servers must have this multiple of the room of any open volume's servers. */
#define GAIN_MIN  1.25

/* A writer has several assigns in use, so each gets only this part of the room of the volume's fullest server. */
#define ASSIGN_ROOM_DIVISOR 16
#define ASSIGN_BYTES_MIN    (1u << 20)
#define ASSIGN_BYTES_AMPLE  (1u << 30) /* no gateway writes so much under one assign */

struct open_volumes {
    double most_bytes; /* of room, on all servers of one volume together */
    bool outlast_a_server;
};

static double room_on(const struct volume_layout *l, const struct data_node *n)
{
    return (double)room_of_node(n, l->disk_type, volume_layout_role(l) != COLLECTION_USER).usable_bytes;
}

static void add_volume(struct open_volumes *open, const struct topo_volume *v)
{
    double unfilled_bytes = (double)v->layout->topology->size_limit_bytes - (double)topo_volume_size(v);
    double sum = 0;

    for (uint32_t i = 0; i < topo_volume_named(v); i++) {
        double bytes = room_on(v->layout, v->replicas[i].node);

        open->outlast_a_server |= bytes < unfilled_bytes && v->replicas[i].node->disk_count > 0;
        sum += bytes;
    }
    open->most_bytes = fmax(open->most_bytes, sum);
}

static struct open_volumes survey_volumes(const struct volume_layout *l)
{
    struct open_volumes open = {0};

    for (uint32_t i = 0; i < l->open.count; i++) {
        const struct disk_entry *disk = l->open.sorted[DISKS_BY_URL][i];

        for (uint32_t k = 1; k <= disk->count && k <= LAYOUT_VOLUMES_SEEN; k++)
            add_volume(&open, disk->volumes[disk->count - k]);
    }
    return open;
}

static bool can_spare_slot(const struct volume_layout *l, const struct data_node *n)
{
    return data_node_free_slots_on(n, l->disk_type) > data_node_kept_slots(n, l->disk_type);
}

/* The room of the servers that growth would choose there; 0 if it could not. */
static double room_of_new_volume(struct grower *g, struct volume_layout *l, const struct placement_filter *where)
{
    struct data_node *chosen[GROWTH_REPLICAS_MAX];
    uint32_t count;
    char reason[128];
    double sum = 0;

    if (volume_growth_place_prompt(g, l->placement, l->disk_type, where, chosen, &count, reason, sizeof reason) != 0)
        return 0;
    for (uint32_t i = 0; i < count; i++) {
        if (!can_spare_slot(l, chosen[i]))
            return 0;
        sum += room_on(l, chosen[i]);
    }
    return sum;
}

bool stranded_room_is_possible(const struct volume_layout *l)
{
    uint32_t copies = replica_placement_copies(l->placement);
    uint32_t servers = l->topology->nodes_up;

    if (l->disk_type == DISK_TYPE_JOURNAL || volume_layout_role(l) == COLLECTION_JOURNAL_LOG) /* they stay small */
        return false;
    return copies > 1 && servers > copies && servers <= DISKS_MAX && l->open.count <= DISKS_MAX;
}

bool stranded_room_wants_volume(struct grower *g, struct volume_layout *l, struct placement_filter *where)
{
    if (!stranded_room_is_possible(l) || l->degraded_count > 0)
        return false;
    struct open_volumes open = survey_volumes(l);
    double best_bytes = GAIN_MIN * open.most_bytes;
    bool wants = false;

    if (!open.outlast_a_server)
        return false;
    TOPOLOGY_FOREACH_NODE (n, l->topology)
        n->load = 0;
    volume_layout_add_loads(l);
    TOPOLOGY_FOREACH_NODE (n, l->topology) {
        struct placement_filter there = {.data_node = bytes_str(n->url), .role = where->role, .is_derived = where->is_derived};
        bool may_gain = room_on(l, n) * replica_placement_copies(l->placement) > best_bytes;
        double bytes = may_gain ? room_of_new_volume(g, l, &there) : 0;

        if (bytes > best_bytes) {
            best_bytes = bytes;
            *where = there;
            wants = true;
        }
    }
    return wants;
}

uint64_t stranded_room_max_bytes(const struct topo_volume *v)
{
    const struct volume_layout *l = v->layout;
    double bytes = INFINITY;

    if (l->topology->nodes_up <= replica_placement_copies(l->placement))
        return UINT64_MAX;
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (v->replicas[i].node->disk_count > 0)
            bytes = fmin(bytes, room_on(l, v->replicas[i].node) / ASSIGN_ROOM_DIVISOR);
    return bytes < ASSIGN_BYTES_AMPLE ? (uint64_t)fmax(bytes, ASSIGN_BYTES_MIN) : UINT64_MAX;
}
