/* The trash of S3 and of file systems is given up later than garbage, because it can be freed within seconds and users rely on it.
 * See SPACE.md.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_TRASH_ROOM_H
#define DFS_NET_CLUSTER_TRASH_ROOM_H

#include "needle/bytes.h"
#include "net/cluster/space_policy.h"

#define TRASH_TARGET_BYTES_MIN ((uint64_t)16 << 30)
#define TRASH_TARGET_DIVISOR   100u
/* What a pin keeps is freed only when it goes, so the room must last for this many lives of a pin. */
#define TRASH_TARGET_PERIODS   2u
/* A trash yields to a repair if it has at least this part of the room that is lacking. */
#define TRASH_REPAIR_DIVISOR   2u

/* Returns `s` with the capacity of a store whose target is that of the trash.  That never exceeds the target of `s`.
 * The room is 0 if a repair waits for the `trash_bytes` of this trash. */
static inline struct space_state trash_room_state(struct space_state s, const struct pin_terms *pins, uint64_t trash_bytes)
{
    uint64_t usual_bytes = space_target_bytes(s);
    uint64_t target_bytes = max_u64(TRASH_TARGET_BYTES_MIN, s.capacity_bytes / TRASH_TARGET_DIVISOR);
    uint64_t peak_bytes = pins->rotating_peak_bytes;
    uint64_t lacking_bytes = s.awaited_bytes - min_u64(s.awaited_bytes, s.room_bytes);

    if (s.room_bytes < peak_bytes)
        target_bytes = max_u64(target_bytes, TRASH_TARGET_PERIODS * (peak_bytes - s.room_bytes));
    if (target_bytes < usual_bytes)
        s.capacity_bytes = s.capacity_bytes / usual_bytes * target_bytes;
    if (lacking_bytes != 0 && trash_bytes >= lacking_bytes / TRASH_REPAIR_DIVISOR)
        s.room_bytes = 0;
    return s;
}

#endif
