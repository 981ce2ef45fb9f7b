/* The notifications that make the kernel drop what it has cached.  Private to this directory; on the loop. */
#ifndef DFS_GATEWAY_FS_FUSE_INVALIDATION_H
#define DFS_GATEWAY_FS_FUSE_INVALIDATION_H

#include "gateway/fs/fuse/request.h"

/* Has the kernel drop the attributes and pages of an inode, and then calls mount_invalidated() if `is_for_core`.  DFS_ENOMEM. */
int channel_invalidate(struct fuse_channel *c, uint64_t id, bool is_for_core);

#endif
