/* The room of the collections that disks write to, and since when each has been short, as the masters' responses report it.  The
 * base has the name "".  Pure; one thread. */
#ifndef DFS_GATEWAY_NBD_DISK_ROOMS_H
#define DFS_GATEWAY_NBD_DISK_ROOMS_H

#include "gateway/journal/room_watch.h"
#include "net/cluster/space_policy.h"

struct disk_room {
    struct space_state state;
    uint64_t short_since_ms; /* since when the trash has had to go; otherwise 0 */
    uint64_t full_since_ms;  /* the same for no room at all */
    bool is_awaited;         /* the room is unknown, and the next response may bring it */
};

/* Private; begins zeroed. */
struct disk_rooms {
    struct space_state base;
    struct room_watch watch;
    struct shortage *shortages; /* of the collections that are short now */
    uint32_t shortage_count, shortage_cap;
};

/* The last report.  The room of a derived collection is UINT64_MAX until a request has asked for it. */
struct disk_room disk_rooms_get(struct disk_rooms *r, const char *collection, uint64_t now_ms);
/* Sets *out to the derived collections that the next request should ask for. */
void disk_rooms_choose(struct disk_rooms *r, uint64_t now_ms, struct named_rooms *out);
/* Takes note of a response.  Without memory a shortage is noted only later. */
void disk_rooms_update(struct disk_rooms *r, const struct journal_space *base, const struct named_rooms *derived, uint64_t now_ms);
/* After a failed request: a shortage counts only while the masters keep confirming it. */
void disk_rooms_forget_shortages(struct disk_rooms *r);
/* Frees the memory. */
void disk_rooms_release(struct disk_rooms *r);

#endif
