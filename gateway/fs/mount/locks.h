/* The mount's side of flock() and fcntl() locks.  The holder has the locks; the mount only knows which owners have any.  Private to
 * this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_LOCKS_H
#define DFS_GATEWAY_FS_MOUNT_LOCKS_H

#include "gateway/fs/mount/state.h"

/* Releases, in the background, the locks that were taken through a handle that is being released. */
void locks_end_handle(struct mount *m, struct mount_handle *h);

#endif
