/* Marks the disks of a turn with its number, so that the end of a turn frees them all without a walk. */
#include "master/topology/write_turn.h"

#include "master/topology/disk_index.h"
#include "master/topology/topology.h"

bool write_turn_renew(struct write_turn *t, uint64_t now_ms)
{
    if (now_ms < t->until_ms && t->bytes < max_u64(t->volumes, 1) * WRITE_TURN_BYTES)
        return false;
    *t = (struct write_turn){.number = t->number + 1, .until_ms = now_ms + WRITE_TURN_MS, .previous_ids = t->ids};
    return true;
}

bool write_turn_admits(const struct write_turn *t, const struct topo_volume *v)
{
    bool is_free = true;

    for (uint32_t i = 0; i < topo_volume_named(v); i++) {
        const struct disk_turn *disk = &v->replicas[i].disk_entry->write_turn;

        if (disk->taken_in == t->number && disk->volume_id == v->id)
            return true;
        is_free &= disk->taken_in != t->number;
    }
    return is_free;
}

double write_turn_note_ids(struct write_turn *t, const struct topo_volume *v, uint64_t count, uint64_t each_bytes)
{
    bool joins = false;

    for (uint32_t i = 0; i < topo_volume_named(v); i++) {
        struct disk_turn *disk = &v->replicas[i].disk_entry->write_turn;

        if (disk->taken_in == t->number)
            continue;
        disk->taken_in = t->number;
        disk->volume_id = v->id;
        joins = true;
    }
    count = min_u64(count, UINT32_MAX); /* a client may ask for any number */
    t->volumes += joins;
    t->ids += count;
    t->bytes += count * max_u64(each_bytes, WRITE_TURN_LEAST_BYTES);
    return (double)count / (double)max_u64(max_u64(t->ids, t->previous_ids), 1);
}
