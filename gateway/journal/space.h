/* What an open journal knows for the policy for space.  The client's loop. */
#ifndef DFS_GATEWAY_JOURNAL_SPACE_H
#define DFS_GATEWAY_JOURNAL_SPACE_H

#include "gateway/journal/journal.h"
#include "net/cluster/space_policy.h"

/* The masters' report.  Those of release 0.4.0 leave out the capacity, and their smallest disk then stands for it. */
static inline struct space_state space_state_of(const struct journal_space *space)
{
    if (space->smallest_disk_bytes == 0)
        return (struct space_state){.room_bytes = UINT64_MAX};
    uint64_t capacity_bytes = space->capacity_bytes != 0 ? space->capacity_bytes : space->smallest_disk_bytes;

    return (struct space_state){.room_bytes = space->room_bytes, .capacity_bytes = capacity_bytes};
}

/* The last report, with the room of journal_room_bytes(). */
struct space_state journal_space_state(const struct journal *j);
/* The oldest and the newest pin of the committed root, as this holder has seen them change. */
struct pin_watches journal_pin_watches(const struct journal *j);

#endif
