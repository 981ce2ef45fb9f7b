/* Keeps the collections in an unordered array, because a journal usually has one or two. */
#include "gateway/journal/room_watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct watched_room {
    struct named_room last;
    uint64_t wanted_ms;
    uint64_t request; /* the value of `requests` when it was last chosen; 0: never */
    bool has_response;
};

static const struct collection_room unknown_room = {.free_bytes = UINT64_MAX, .room_bytes = UINT64_MAX, .usable_bytes = UINT64_MAX};

static struct watched_room *find(const struct room_watch *w, const char *collection)
{
    for (uint32_t i = 0; i < w->count; i++)
        if (strcmp(w->list[i].last.collection, collection) == 0)
            return &w->list[i];
    return NULL;
}

static struct watched_room *add(struct room_watch *w, const char *collection)
{
    if (w->count == ROOM_WATCH_MAX || strlen(collection) >= JOURNAL_NAME_MAX)
        return NULL;
    struct watched_room *list = realloc(w->list, (w->count + 1) * sizeof *list);
    if (list == NULL)
        return NULL;
    struct watched_room *added = &list[w->count++];

    w->list = list;
    *added = (struct watched_room){.last.room = unknown_room};
    snprintf(added->last.collection, sizeof added->last.collection, "%s", collection);
    return added;
}

bool room_watch_get(struct room_watch *w, const char *collection, uint64_t now_ms, struct collection_room *out)
{
    struct watched_room *r = find(w, collection);
    bool is_new = r == NULL;

    *out = unknown_room;
    if (is_new)
        r = add(w, collection);
    if (r == NULL)
        return false;
    r->wanted_ms = now_ms;
    *out = r->last.room;
    return is_new;
}

bool room_watch_awaits(const struct room_watch *w, const char *collection)
{
    const struct watched_room *r = find(w, collection);

    return r != NULL && !r->has_response;
}

static void forget_unwanted(struct room_watch *w, uint64_t now_ms)
{
    for (uint32_t i = w->count; i-- > 0;)
        if (now_ms >= w->list[i].wanted_ms + ROOM_WATCH_MS)
            w->list[i] = w->list[--w->count];
}

void room_watch_choose(struct room_watch *w, uint64_t now_ms, struct named_rooms *out)
{
    forget_unwanted(w, now_ms);
    for (out->count = 0; out->count < w->count && out->count < REGISTER_ROOMS_MAX; out->count++) {
        struct watched_room *oldest = &w->list[0];

        for (uint32_t i = 1; i < w->count; i++)
            if (w->list[i].request < oldest->request)
                oldest = &w->list[i];
        oldest->request = ++w->requests;
        out->list[out->count] = oldest->last;
    }
}

void room_watch_update(struct room_watch *w, const struct named_rooms *reported)
{
    for (uint32_t i = 0; i < reported->count; i++) {
        struct watched_room *r = find(w, reported->list[i].collection);

        if (r == NULL)
            continue;
        r->has_response = true;
        if (reported->list[i].room.smallest_disk_bytes != 0)
            r->last.room = reported->list[i].room;
    }
}

void room_watch_release(struct room_watch *w)
{
    free(w->list);
    *w = (struct room_watch){0};
}
