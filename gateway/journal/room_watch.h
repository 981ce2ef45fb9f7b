/* The last known room of the named collections that the user of a journal writes to.  A renewal asks for
 * REGISTER_ROOMS_MAX of them, in turn.  Pure. */
#ifndef DFS_GATEWAY_JOURNAL_ROOM_WATCH_H
#define DFS_GATEWAY_JOURNAL_ROOM_WATCH_H

#include "net/cluster/journal_message.h"

#define ROOM_WATCH_MS  600000u /* a collection is forgotten when nobody has wanted its room for so long */
#define ROOM_WATCH_MAX 512u    /* twice the named collections that a cluster can have at one time */

/* Private; begins zeroed. */
struct room_watch {
    struct watched_room *list;
    uint32_t count;
    uint64_t requests; /* names that were chosen so far */
};

/* Sets *out to the last report.  Without one, or without memory, its free, room and usable bytes are UINT64_MAX and the
 * rest is 0.  Returns true if the collection is watched only from now on. */
bool room_watch_get(struct room_watch *w, const char *collection, uint64_t now_ms, struct collection_room *out);
/* Whether the collection is watched, and no response has named it yet.  That of one without disks brings no room. */
bool room_watch_awaits(const struct room_watch *w, const char *collection);
/* Sets *out to the collections that have waited longest for a request. */
void room_watch_choose(struct room_watch *w, uint64_t now_ms, struct named_rooms *out);
/* Takes note of a response.  While the masters do not know a room, its last report stays. */
void room_watch_update(struct room_watch *w, const struct named_rooms *reported);
/* Frees the memory. */
void room_watch_release(struct room_watch *w);

#endif
