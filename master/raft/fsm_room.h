/* How near the masters' state is to the sizes that a snapshot can hold.  Pure; the thread that owns the state. */
#ifndef DFS_MASTER_RAFT_FSM_ROOM_H
#define DFS_MASTER_RAFT_FSM_ROOM_H

#include "master/raft/fsm.h"

/* New sets end at these sizes.  The rest is for the members that a repair adds to existing sets. */
#define FSM_NEW_SETS_BYTES_MAX   (FSM_SETS_BYTES_MAX - FSM_SETS_BYTES_MAX / 64)
#define FSM_NEW_SHARDS_BYTES_MAX (FSM_SHARDS_BYTES_MAX - FSM_SHARDS_BYTES_MAX / 64)

/* Whether the leader may propose that change.  Applying one checks only the full size, as all releases do. */
static inline bool fsm_admits_set(const struct fsm_sets *s, const struct set_record *before, const struct set_record *after)
{
    if (before->generation == 0 && s->bytes >= FSM_NEW_SETS_BYTES_MAX)
        return false;
    return fsm_sets_have_room(s, before, after);
}

/* The same for a shard set. */
static inline bool fsm_admits_shard_set(const struct fsm_shards *s, const struct shard_record *before,
                                        const struct shard_record *after)
{
    if (before->generation == 0 && s->bytes >= FSM_NEW_SHARDS_BYTES_MAX)
        return false;
    return fsm_shards_have_room(s, before, after);
}

#endif
