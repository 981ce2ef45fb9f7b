/* Measures the room of a server, and compares two servers by it. */
#include "master/growth/node_fill.h"

#include "master/topology/room.h"

/* Rooms whose ratio is below this count as equal, so that small differences do not keep writes from spreading. */
#define SIMILAR_RATIO 1.125

static double available_bytes(const struct data_node *n, uint8_t disk_type, const struct node_disks *disks)
{
    if (disks->total_bytes == 0 || disk_type == DISK_TYPE_JOURNAL)
        return -1;
    return (double)room_of_node(n, disk_type, false).usable_bytes;
}

struct node_fill node_fill_of(const struct data_node *n, uint8_t disk_type, uint64_t limit_bytes)
{
    struct node_disks disks = data_node_disks(n, disk_type);
    uint64_t free_slots = data_node_free_slots_on(n, disk_type);
    uint64_t volumes = disks.volume_count + disks.pending_volumes;
    uint64_t filled = disks.stored_bytes / max_u64(limit_bytes, 1);

    return (struct node_fill){
        .load = n->load,
        .unfilled = (double)(volumes - min_u64(volumes, filled)),
        .slots_used = (double)(disks.max_volumes - free_slots + 1) / (double)max_u64(disks.max_volumes, 1),
        .slot_bytes = (double)free_slots * (double)limit_bytes,
        .available_bytes = available_bytes(n, disk_type, &disks),
    };
}

double node_fill_room_bytes(const struct data_node *n, uint8_t disk_type, uint64_t limit_bytes)
{
    struct node_fill fill = node_fill_of(n, disk_type, limit_bytes);
    double bytes = fill.slot_bytes + fill.unfilled * (double)limit_bytes;

    return fill.available_bytes >= 0 && fill.available_bytes < bytes ? fill.available_bytes : bytes;
}

/* Space counts only if both servers report it. */
static double room_beside(const struct node_fill *f, const struct node_fill *other)
{
    if (f->available_bytes < 0 || other->available_bytes < 0 || f->slot_bytes < f->available_bytes)
        return f->slot_bytes;
    return f->available_bytes;
}

static int compare_numbers(double a, double b)
{
    return (a > b) - (a < b);
}

int node_fill_compare(const struct node_fill *a, const struct node_fill *b)
{
    double room_a = room_beside(a, b);
    double room_b = room_beside(b, a);

    if (room_a <= room_b * SIMILAR_RATIO && room_b <= room_a * SIMILAR_RATIO) {
        if (a->load != b->load)
            return compare_numbers(a->load, b->load);
        return compare_numbers(a->slots_used, b->slots_used);
    }
    /* A new volume takes no space yet, so without this the first volumes of all collections would go to one server. */
    if (a->load == b->load)
        return compare_numbers((a->unfilled + 1) * room_b, (b->unfilled + 1) * room_a);
    return compare_numbers((a->load + 1.0) * room_b, (b->load + 1.0) * room_a);
}
