/* Returns a lease as soon as another client waits for it, and repeats the mount's own changes as soon as others have returned
 * theirs. If any step fails or is slow, the lease ends by time.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_RECALLS_H
#define DFS_GATEWAY_FS_MOUNT_RECALLS_H

#include "gateway/fs/mount/state.h"

/* For a zeroed mount that has its loop. */
void recalls_init(struct mount *m);
/* After all operations have ended. */
void recalls_release(struct mount *m);

#endif
