/* Writes off a volume that was lost with the journal directories (-journalDir), once no journal needs it.  Such a volume holds only
 * the records of tails.  After an orderly stop no root lists any of them, so new SSDs need no step.  Runs on the leader's loop. */
#ifndef DFS_MASTER_REPAIR_LOST_TAILS_H
#define DFS_MASTER_REPAIR_LOST_TAILS_H

#include "master/repair/planner.h"

/* Whether this unavailable volume is such a one.  An operator then accepts the loss of journals, and not that of the volume. */
bool lost_tails_may_resolve(struct repair *r, const struct condition *condition);
/* Takes the next step for an unavailable volume, if it is such a one. */
void lost_tails_step(struct repair *r, uint32_t volume_id);

#endif
