/* `dfs volume move`: an operator names a replica, and the server or directory that it is to move to.
 *
 * A move is a goal, so the same request starts it, shows its progress, and resumes it under a new leader.  Once its backfill has
 * begun, the Raft log names the member that leaves.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_MOVE_H
#define DFS_MASTER_REPAIR_MOVE_H

#include "master/repair/planner.h"

struct move_end {
    struct data_node *node; /* NULL in the source: the volume's only replica */
    uint32_t dir;           /* an index into the server's uuids, or DIR_NONE for any */
};

struct move {
    uint32_t volume_id;
    struct move_end from, to;
};

enum move_mode {
    MOVE_MODE_DRY_RUN,
    MOVE_MODE_START,  /* forgets an earlier failure */
    MOVE_MODE_FOLLOW, /* starts the move unless it has failed under this leader */
};

/* Returns 0 when the replica is at its target, and DFS_EAGAIN while it is on its way or after a dry run that would start it.
 * DFS_EBUSY: the volume is changing, so ask again; DFS_ENOTFOUND; DFS_EDENIED: the move is rejected or has failed; DFS_ENOMEM.
 * Every result is reported to s in one sentence.  Except for a dry run, the planner must be ready. */
int move_replica(struct repair *r, const struct move *m, enum move_mode mode, const struct reporter *reporter);

#endif
