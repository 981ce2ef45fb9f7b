/* What the leader concludes from a replica's report that it has lost acknowledged writes (DESIGN.md, "A replica that has lost
 * writes").  Internal to this directory, apart from lost_writes_holder().  Pure; any thread. */
#ifndef DFS_MASTER_SETS_LOST_WRITES_H
#define DFS_MASTER_SETS_LOST_WRITES_H

#include "master/sets/rules.h"

/* Returns a replica that may have the writes which the full members lack, and that they must therefore yield to or wait for: a full
 * member that has lost nothing, or any other member that cannot be asked now.  An offline one is preferred.  NULL if there is none.
 */
const struct replica_view *lost_writes_holder(const struct set_view *s);
/* Adds the orders for replicas with a loss to a decision that is otherwise complete. */
void lost_writes_order(const struct set_view *s, struct decision *decision);

#endif
