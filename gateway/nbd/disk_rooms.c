/* Adds the durations of shortages to a room_watch. */
#include "gateway/nbd/disk_rooms.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/space.h"
#include "gateway/nbd/trash_sweeper.h"
#include "needle/array.h"

struct shortage {
    char collection[JOURNAL_NAME_MAX];
    uint64_t short_since_ms, full_since_ms;
};

static struct shortage *find_shortage(const struct disk_rooms *r, const char *collection)
{
    for (uint32_t i = 0; i < r->shortage_count; i++)
        if (strcmp(r->shortages[i].collection, collection) == 0)
            return &r->shortages[i];
    return NULL;
}

static void end_shortage(struct disk_rooms *r, const char *collection)
{
    struct shortage *shortage = find_shortage(r, collection);

    if (shortage != NULL)
        *shortage = r->shortages[--r->shortage_count];
}

struct disk_room disk_rooms_get(struct disk_rooms *r, const char *collection, uint64_t now_ms)
{
    struct disk_room out = {.state = r->base, .is_awaited = r->base.room_bytes == UINT64_MAX};
    struct collection_room room;

    if (collection[0] != '\0') {
        bool is_new = room_watch_get(&r->watch, collection, now_ms, &room);

        if (is_new) /* a shortage from an earlier watch may have ended since */
            end_shortage(r, collection);
        out.state = space_state_of_room(room);
        out.is_awaited = room_watch_awaits(&r->watch, collection);
    }
    const struct shortage *shortage = find_shortage(r, collection);

    if (shortage != NULL) {
        out.short_since_ms = shortage->short_since_ms;
        out.full_since_ms = shortage->full_since_ms;
    }
    return out;
}

void disk_rooms_choose(struct disk_rooms *r, uint64_t now_ms, struct named_rooms *out)
{
    room_watch_choose(&r->watch, now_ms, out);
}

static void note_room(struct disk_rooms *r, const char *collection, uint64_t room_bytes, uint64_t smallest_disk_bytes,
                      uint64_t now_ms)
{
    struct shortage *shortage = find_shortage(r, collection);

    if (!trash_lacks_space(room_bytes, smallest_disk_bytes)) {
        end_shortage(r, collection);
        return;
    }
    if (shortage == NULL) {
        if (!ARRAY_RESERVE(r->shortages, r->shortage_cap, r->shortage_count + 1ull))
            return;
        shortage = &r->shortages[r->shortage_count++];
        *shortage = (struct shortage){.short_since_ms = now_ms};
        snprintf(shortage->collection, sizeof shortage->collection, "%s", collection);
    }
    if (room_bytes != 0)
        shortage->full_since_ms = 0;
    else if (shortage->full_since_ms == 0)
        shortage->full_since_ms = now_ms;
}

void disk_rooms_update(struct disk_rooms *r, const struct journal_space *base, const struct named_rooms *derived, uint64_t now_ms)
{
    r->base = space_state_of(base);
    note_room(r, "", base->room_bytes, base->smallest_disk_bytes, now_ms);
    room_watch_update(&r->watch, derived);
    for (const struct named_room *named = derived->list; named < derived->list + derived->count; named++)
        if (collection_is_derived(named->collection))
            note_room(r, named->collection, named->room.room_bytes, named->room.smallest_disk_bytes, now_ms);
}

void disk_rooms_forget_shortages(struct disk_rooms *r)
{
    r->shortage_count = 0;
}

void disk_rooms_release(struct disk_rooms *r)
{
    room_watch_release(&r->watch);
    free(r->shortages);
}
