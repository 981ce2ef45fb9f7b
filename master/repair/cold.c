/* The rules for cold volumes. */
#include "master/repair/cold.h"

/* Assigns prefer other volumes from 15/16 of the limit on, so few get beyond that. */
#define FULL_TENTHS     9u
#define RETURN_DIVISOR  10u
#define MOVED_BYTES_MIN 4096u /* a volume with less frees no block */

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

/* ---- where a volume belongs ---- */

/* A small volume returns, so that its slot is used for new data.  That must never make the hot type short, or it would
 * move back and forth.  A move that has begun goes on with less room than it needs to begin. */
static bool returns(const struct cold_pressure *hot, const struct topo_volume *v, uint8_t cold_type)
{
    uint64_t target_bytes = space_target_bytes(hot->space);
    uint64_t small_bytes = min_u64(v->layout->topology->size_limit_bytes, target_bytes) / RETURN_DIVISOR;

    if (topo_volume_size(v) >= small_bytes || hot->lacking_bytes != 0)
        return false;
    if (v->layout->disk_type != cold_type)
        return hot->space.room_bytes >= target_bytes + target_bytes / 2;
    return space_level_of(hot->space) == SPACE_AMPLE && hot->has_spare_slots;
}

bool cold_includes(const struct collection_policy *p, const struct cold_oldest *early, const struct topo_volume *v, uint64_t now_s)
{
    uint8_t cold_type;

    if (!cold_disk_type(p, &v->layout->topology->disk_types, &cold_type))
        return false;
    if (v->coded || is_listed(early, v->id))
        return true;
    if (has_replica_on(v, cold_type))
        return early == NULL || !returns(&early->pressure, v, cold_type);
    return is_full(v) && policy_sets(p, POLICY_COLD_AFTER) && last_put_s(v) + p->cold_after_s <= now_s;
}

/* ---- volumes that go early ---- */

static uint64_t weight_of(const struct topo_volume *v)
{
    return v->replica_count > 0 ? replica_weight(&v->replicas[0]) : 0;
}

static uint64_t excess(uint64_t value, uint64_t limit)
{
    return value - min_u64(value, limit);
}

/* Moving a volume that is not full gains no slot, because the collection then needs a new one. */
static bool relieves(const struct cold_candidate *c, uint64_t lacking_bytes, uint64_t lacking_volumes)
{
    return (lacking_bytes > 0 && c->weight_bytes >= MOVED_BYTES_MIN) || (lacking_volumes > 0 && c->is_full);
}

void cold_oldest_offer(struct cold_oldest *oldest, const struct collection_policy *p, const struct topo_volume *v)
{
    uint8_t cold_type;

    if (!cold_disk_type(p, &v->layout->topology->disk_types, &cold_type) || v->layout->disk_type == cold_type)
        return;
    struct cold_candidate candidate = {
        .volume_id = v->id, .is_full = is_full(v), .last_put_s = last_put_s(v), .weight_bytes = weight_of(v)};
    uint32_t at = oldest->count;

    if (!relieves(&candidate, oldest->pressure.lacking_bytes, oldest->pressure.lacking_volumes))
        return;
    while (at > 0 && oldest->list[at - 1].last_put_s > candidate.last_put_s)
        at--;
    if (at == COLD_EARLY_MAX)
        return;
    oldest->count = (uint32_t)min_u64(oldest->count + 1, COLD_EARLY_MAX);
    memmove(&oldest->list[at + 1], &oldest->list[at], (oldest->count - 1 - at) * sizeof oldest->list[0]);
    oldest->list[at] = candidate;
}

void cold_oldest_select(struct cold_oldest *oldest)
{
    uint64_t lacking_bytes = oldest->pressure.lacking_bytes;
    uint64_t lacking_volumes = oldest->pressure.lacking_volumes;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < oldest->count; i++) {
        struct cold_candidate candidate = oldest->list[i];

        if (!relieves(&candidate, lacking_bytes, lacking_volumes))
            continue;
        lacking_bytes = excess(lacking_bytes, candidate.weight_bytes);
        lacking_volumes = excess(lacking_volumes, candidate.is_full);
        oldest->list[kept++] = candidate;
    }
    oldest->count = kept;
}
