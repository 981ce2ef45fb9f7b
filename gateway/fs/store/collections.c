/* Keeps the collections in a list, because a file system has few. */
#include "gateway/fs/store/collections.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/store/placement.h"
#include "gateway/journal/room_watch.h"
#include "net/cluster/space_floor.h"

#define RECENT_ROOM_SAMPLES 32u /* over which a peak of the room fades */

void fs_collection_sample(const struct fs_txn *t, struct fs_collection *c)
{
    if (t->holder->map == NULL)
        return;
    struct journal *journal = map_journal(t->holder->map);
    struct fs_space *space = &c->space;
    struct collection_room room = journal_room_in(journal, c->name);

    space->room_bytes = room.room_bytes;
    space->margin_bytes = space_margin_bytes(room.smallest_disk_bytes);
    space->recent_room_bytes -= space->recent_room_bytes / RECENT_ROOM_SAMPLES;
    if (space->room_bytes != UINT64_MAX)
        space->recent_room_bytes = max_u64(space->recent_room_bytes, space->room_bytes);
    space->capacity_bytes = room.capacity_bytes;
    space->awaited_bytes = room.awaited_bytes;
    if (c->name[0] == '\0')
        space->pins = journal_pin_terms(journal);
    else
        space->pins = journal_observe_collection(journal, room, &c->budget);
}

struct fs_collection *fs_collection_get(const struct fs_txn *t, const char *name)
{
    struct fs_holder *h = t->holder;
    struct fs_collection *last = NULL;
    uint32_t count = 0;

    FS_COLLECTIONS_EACH (h, c) {
        if (strcmp(c->name, name) == 0)
            return c;
        last = c;
        count++;
    }
    struct fs_collection *added = NULL;

    if (!h->is_snapshot && count < ROOM_WATCH_MAX)
        added = malloc(sizeof *added);
    if (added == NULL)
        return &h->base;
    *added = (struct fs_collection){.space.room_bytes = UINT64_MAX};
    snprintf(added->name, sizeof added->name, "%s", name);
    last->next = added;
    fs_collection_sample(t, added);
    return added;
}

struct fs_collection *fs_collection_of(const struct fs_txn *t, const Fs__Subvolume *row)
{
    return fs_collection_get(t, fs_current_collection(t->system, row));
}

const struct fs_collection *fs_collection_scarcest(const struct fs_txn *t, const Fs__Subvolume *row)
{
    const struct fs_collection *scarcest = fs_collection_of(t, row);

    FS_COLLECTIONS_EACH (t->holder, c)
        if (c->space.room_bytes < scarcest->space.room_bytes && fs_placement_uses(t, row, c->name))
            scarcest = c;
    return scarcest;
}

enum membership fs_collection_test_volume(const struct fs_txn *t, struct fs_collection *c, uint32_t volume_id)
{
    if (t->holder->map == NULL)
        return MEMBERSHIP_INSIDE;
    const struct journal *journal = map_journal(t->holder->map);
    const char *name = c->name[0] != '\0' ? c->name : journal_content_collection(journal);

    if (c->volumes == NULL)
        c->volumes = collection_volumes_new(journal_objects(journal), name);
    return c->volumes != NULL ? collection_volumes_test(c->volumes, volume_id) : MEMBERSHIP_UNKNOWN;
}

bool fs_collection_is_used(const struct fs_txn *t, const struct fs_collection *c)
{
    return c->is_used_by_subvolume || fs_placement_uses(t, NULL, c->name);
}

static void note_name(const struct fs_txn *t, const Fs__Subvolume *row, const char *name)
{
    if (name[0] == '\0')
        return;
    struct fs_collection *c = fs_collection_get(t, fs_normal_collection(name));

    c->is_used_by_subvolume |= row != NULL;
}

void fs_collections_note(const struct fs_txn *t, const Fs__Subvolume *row)
{
    const Fs__Placement *p = row != NULL ? row->placement : t->system->placement;

    if (p == NULL)
        return;
    note_name(t, row, p->collection);
    for (size_t i = 0; i < p->n_earlier; i++)
        note_name(t, row, p->earlier[i]);
}

void fs_collections_clear(struct fs_collection *base)
{
    base->is_used_by_subvolume = false;
    base->search = (struct fs_removal_search){0};
    collection_volumes_free(base->volumes);
    base->volumes = NULL;
    while (base->next != NULL) {
        struct fs_collection *c = base->next;

        base->next = c->next;
        pin_budget_release(&c->budget.budget);
        collection_volumes_free(c->volumes);
        free(c);
    }
}
