/* Keeps the write buffer within the quota, so that a write which does not fit fails itself, and not its commit.  Private to this
 * directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_QUOTA_H
#define DFS_GATEWAY_FS_MOUNT_QUOTA_H

#include "gateway/fs/mount/state.h"

/* Has the arguments of mount_write(). */
typedef void quota_writer(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                          int flags);

/* Passes a write on to admitted(), or fails the request with EDQUOT.  Near the quota that waits for commits and a call,
 * and may add O_DSYNC to the flags. */
void quota_admit(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data, int flags,
                 quota_writer *admitted);

#endif
