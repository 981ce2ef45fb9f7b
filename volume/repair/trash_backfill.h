/* Copies the source's deleted versions to a backfilling replica, so that undelete still works after a repair or a move. */
#ifndef DFS_VOLUME_REPAIR_TRASH_BACKFILL_H
#define DFS_VOLUME_REPAIR_TRASH_BACKFILL_H

#include "volume/repair/pair.h"

/* Fetches the versions deleted or overwritten since the local agreed watermark, within the I/O budget; *fetched says if any
 * were. DFS_EAGAIN as in pair.h. Other failures are only logged and counted, because the live files matter more. Blocks. */
int trash_backfill(struct pair *p, bool *fetched);

#endif
