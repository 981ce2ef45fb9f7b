/* Keeps balancing away from the volumes that an operator has moved.  A pin is in the Raft log, and lasts until the
 * replica has left its place for another reason, or until `dfs balance -unpin`.  Runs on the leader's loop. */
#ifndef DFS_MASTER_REPAIR_PINS_H
#define DFS_MASTER_REPAIR_PINS_H

#include "master/repair/planner.h"

/* Whether the volume has a pin that the Raft log has committed. */
bool pins_have(const struct repair *r, uint32_t volume_id);
/* Proposes the pin of a volume in the work queue, unless it has it.  Call it in each step until the move has begun,
 * because a proposal can fail. */
void pins_add(struct repair *r, struct work_item *item, uint32_t location);
/* Proposes the removal of some pins whose replicas are gone.  Its work is bounded; call it after each round. */
void pins_sweep(struct repair *r);

#endif
