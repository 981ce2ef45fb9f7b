/* A change of a file's content or owner removes its set-ID bits and capabilities, by the rules of Linux 6.2 for local file systems.
 * The kernel removes the capabilities, except for a write that bypasses its pages, and before Linux 5.11 also most set-ID bits.
 * Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_PRIVILEGES_H
#define DFS_GATEWAY_FS_MOUNT_PRIVILEGES_H

#include "gateway/fs/mount/quota.h"

/* Whether privileges_adjust() needs the file's present mode for these attributes. */
bool privileges_may_change(const struct mount_attributes *a);
/* Adds the removal of set-ID bits to the attributes, if they call for that.  `v` may be NULL.  Returns 0 or EPERM. */
int privileges_adjust(const struct operation *op, struct vnode *v, struct mount_attributes *a);
/* The mode to set before the caller changes the content through this handle.  The mask is 0 if the mode stays. */
struct mount_attributes privileges_removal(const struct mount *m, struct mount_request *r, const struct mount_handle *h);
/* If a write has something to remove, this takes the request over and returns true.  It calls retry() with the same arguments when
 * the removal is committed. */
bool privileges_defer_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                            int flags, quota_writer *retry);

#endif
