/* Brings the kernel up to date on all open files, also on those about which it does not ask.  Private to this directory; the
 * mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_REFRESH_H
#define DFS_GATEWAY_FS_MOUNT_REFRESH_H

#include "gateway/fs/mount/operation.h"

/* For a zeroed mount. */
void refresh_init(struct mount *m);
/* Resumes an operation that has a vnode, possibly at once, when the kernel has no attributes, sizes or pages that the feed has
 * outdated so far. */
void refresh_await_all(struct operation *op, operation_step *resume);
/* Resumes it, possibly at once, when the kernel has written the dirty pages of all mappings. */
void refresh_await_mapped_writes(struct operation *op, operation_step *resume);
/* Fetches the sizes of open files that have changed, or drops their pages if the holder has been silent for too long, or has not
 * confirmed them soon after a reset of the feed. */
void refresh_tick(struct mount *m);

#endif
