/* Runs the local moves that the leader orders (volume/engine/move/DESIGN.md), a few at a time on their own threads. Internal to
 * volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_SET_MOVES_H
#define DFS_VOLUME_SETS_SET_MOVES_H

#include "volume/engine/move/store_move.h"
#include "volume/sets/replica_table.h"

#define SET_MOVES_AT_ONCE 4u

struct budget;

struct move_job {
    struct work work;
    struct set_moves *moves; /* NULL while the job is unused */
    struct store_move move;
};

/* Set `table`, `budget` and `control`, and zero the rest. */
struct set_moves {
    struct replica_table *table;
    struct budget *budget;
    struct loop *control;

    /* private */
    struct work_pool *pool; /* created for the first move */
    atomic_bool stopping;
    struct move_job jobs[SET_MOVES_AT_ONCE];
};

/* Follows ORDER_MOVE or ORDER_CANCEL_MOVE. The caller holds the table's lock, and refreshes the entry. */
void set_moves_obey_locked(struct replica_table *t, struct local_replica *c, const DfsPb__ReplicaOrder *order);
/* Starts the moves that are queued in the table. */
void set_moves_wake(struct set_moves *h);
/* Cancels the running moves and waits for them. Call it after the loop has ended. */
void set_moves_stop(struct set_moves *h);

#endif
