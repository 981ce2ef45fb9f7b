/* The room of a data directory's file system, and what the leader has asked of it. */
#include <string.h>

#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/location_space.h"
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

/* The request of a repair goes before that of a clone. */
static void add_request(struct dir_room *room, struct disk_location *loc)
{
    uint64_t bytes = atomic_load(&loc->requested_bytes);
    bool keeps_undo = atomic_load(&loc->request_keeps_undo);

    if (bytes == 0)
        return;
    if (room->requested_bytes == 0 || (room->request_keeps_undo && !keeps_undo)) {
        room->requested_bytes = bytes;
        room->request_keeps_undo = keeps_undo;
    } else if (keeps_undo == room->request_keeps_undo) {
        room->requested_bytes = max_u64(room->requested_bytes, bytes);
    }
}

uint64_t store_capacity_bytes(struct store *s, uint32_t dir_index)
{
    struct disk_location *loc = s->locations[dir_index];
    struct disk_space space;

    if (disk_location_is_released(loc))
        return 0;
    disk_location_space(loc, &space);
    return location_capacity_bytes(loc, &space);
}

struct dir_room store_dir_room(struct store *s, uint32_t dir_index)
{
    uint64_t trash_bytes = 0;
    struct location_info l;

    store_location_info(s, dir_index, &l);
    struct dir_room room = {.capacity_bytes = store_capacity_bytes(s, dir_index)};
    uint64_t reserve_bytes = min_free_bytes(l.min_free, l.total_bytes);

    for (uint32_t i = 0; i < store_location_count(s); i++) {
        struct disk_location *other = s->locations[i];

        if (disk_location_is_released(other) || !location_shares_space(other, s->locations[dir_index]))
            continue;
        trash_bytes += atomic_load(&other->trash_bytes);
        room.redundant_bytes += atomic_load(&other->redundant_bytes);
        add_request(&room, other);
    }
    room.free_bytes = l.free_bytes - min_u64(l.free_bytes, reserve_bytes);
    if (!l.low_space)
        room.room_bytes = l.free_bytes + trash_bytes - min_u64(l.free_bytes + trash_bytes, reserve_bytes);
    return room;
}

void store_request_room(struct store *s, const struct room_request *requests, size_t count)
{
    for (uint32_t i = 0; i < store_location_count(s); i++) {
        struct room_request request = {.keeps_undo = true}; /* a reader may see the flag with the earlier bytes */

        for (size_t k = 0; k < count; k++)
            if (strcmp(requests[k].uuid, s->locations[i]->uuid) == 0)
                request = requests[k];
        atomic_store(&s->locations[i]->request_keeps_undo, request.keeps_undo);
        atomic_store(&s->locations[i]->requested_bytes, request.room_bytes);
    }
}

void store_note_garbage(struct store *s, uint32_t dir_index, uint64_t bytes)
{
    atomic_store(&s->locations[dir_index]->garbage_bytes, bytes);
}

void store_note_quarantine(struct store *s, uint32_t dir_index, struct quarantine_usage usage)
{
    struct disk_location *loc = s->locations[dir_index];

    atomic_store(&loc->quarantine_bytes, usage.bytes);
    if (atomic_exchange(&loc->redundant_bytes, usage.redundant_bytes) != usage.redundant_bytes)
        shared_changed(&s->shared);
}
