/* A change of a file's content or owner removes its set-ID bits and capabilities, by the rules of Linux 6.2 for local file systems.
 * The kernel does most of that itself, and these functions do the rest.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_PRIVILEGES_H
#define DFS_GATEWAY_FS_MOUNT_PRIVILEGES_H

#include "gateway/fs/mount/quota.h"

/* The kernel leaves the set-group-ID bit of a file that its group may not execute.  This adds its removal to the attributes, if
 * they call for that.  `v` may be NULL. */
void privileges_adjust(const struct mount *m, struct mount_request *r, const struct vnode *v, struct mount_attributes *a);
/* The kernel removes nothing for a write that bypasses its pages.  If there is something to remove, this takes the request over
 * and returns true.  It calls retry() with the same arguments when the removal is committed. */
bool privileges_defer_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                            int flags, quota_writer *retry);

#endif
