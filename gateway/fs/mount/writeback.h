/* Decides what becomes of each call of a mount with `-o writeback`: it is buffered, it waits for the backlog, or it is sent at
 * once.  ../LEASES.md has the rules.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_WRITEBACK_H
#define DFS_GATEWAY_FS_MOUNT_WRITEBACK_H

#include "gateway/fs/mount/operation.h"

/* For an operation that is about to send its call.  Returns false if it should do so.  Otherwise it has got its result, or waits
 * and will be sent again. */
bool writeback_take(struct operation *op);

#endif
