/* Carries out the local moves that the leader orders (volume/engine/move/DESIGN.md).  Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_SET_MOVES_H
#define DFS_VOLUME_SETS_SET_MOVES_H

#include "volume/base/tasks.h"
#include "volume/sets/replica_table.h"

struct budget;

struct set_moves {
    struct replica_table *table;
    struct tasks *tasks;
    struct budget *budget;
};

/* h is filled in. */
void set_moves_init(struct set_moves *h);
/* Follows ORDER_MOVE or ORDER_CANCEL_MOVE. The caller holds the table's lock, and refreshes the entry. */
void set_moves_obey_locked(struct replica_table *t, struct local_replica *replica, const DfsPb__ReplicaOrder *order);
/* Adds the tasks that the table asks for. */
void set_moves_plan_locked(struct set_moves *h);

#endif
