/* A copy that fills takes over what its source could bring back, so that undo outlasts a repair or a move. */
#ifndef DFS_VOLUME_REPAIR_TRASH_BACKFILL_H
#define DFS_VOLUME_REPAIR_TRASH_BACKFILL_H

#include "volume/repair/pair.h"

/* Fetches the versions that died since this copy's agreed cut, within the disk's budget.  *fetched: there were some.  DFS_EAGAIN as
 * in pair.h.  Other failures are logged and counted: a copy of the live files matters more.  Blocks. */
int trash_backfill(struct pair *p, bool *fetched);

#endif
