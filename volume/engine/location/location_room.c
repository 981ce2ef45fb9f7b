/* The room of a data directory's file system, and what the leader has asked of it. */
#include <string.h>

#include "volume/engine/location/disk_location.h"
#include "volume/engine/store_internal.h"
#include "volume/engine/store_space.h"

void store_refresh_space(struct store *s, uint32_t dir_index)
{
    struct disk_location *loc = s->locations[dir_index];
    struct disk_space space;

    if (disk_location_is_released(loc) || disk_location_no_write(loc) != 0)
        return;
    pthread_mutex_lock(&loc->lock);
    loc->space_at_ms = 0;
    pthread_mutex_unlock(&loc->lock);
    disk_location_space(loc, &space);
}

struct dir_room store_dir_room(struct store *s, uint32_t dir_index)
{
    uint64_t trash_bytes = 0;
    struct location_info l;

    store_location_info(s, dir_index, &l);
    struct dir_room room = {.total_bytes = l.total_bytes};
    uint64_t reserve_bytes = min_free_bytes(l.min_free, l.total_bytes);

    for (uint32_t i = 0; i < store_location_count(s); i++) {
        struct disk_location *other = s->locations[i];

        if (disk_location_is_released(other) || other->dev != s->locations[dir_index]->dev)
            continue;
        trash_bytes += atomic_load(&other->trash_bytes);
        room.redundant_bytes += atomic_load(&other->redundant_bytes);
        room.requested_bytes = max_u64(room.requested_bytes, atomic_load(&other->requested_bytes));
    }
    room.free_bytes = l.free_bytes - min_u64(l.free_bytes, reserve_bytes);
    if (!l.low_space)
        room.room_bytes = l.free_bytes + trash_bytes - min_u64(l.free_bytes + trash_bytes, reserve_bytes);
    return room;
}

void store_request_room(struct store *s, char *const *uuids, const uint64_t *room_bytes, size_t count)
{
    for (uint32_t i = 0; i < store_location_count(s); i++) {
        uint64_t bytes = 0;

        for (size_t k = 0; k < count; k++)
            if (strcmp(uuids[k], s->locations[i]->uuid) == 0)
                bytes = room_bytes[k];
        atomic_store(&s->locations[i]->requested_bytes, bytes);
    }
}

void store_note_quarantine(struct store *s, uint32_t dir_index, struct quarantine_usage usage)
{
    struct disk_location *loc = s->locations[dir_index];

    atomic_store(&loc->quarantine_bytes, usage.bytes);
    if (atomic_exchange(&loc->redundant_bytes, usage.redundant_bytes) != usage.redundant_bytes)
        shared_changed(&s->shared);
}
