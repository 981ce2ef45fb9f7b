/* The notifications that make the kernel drop what it has cached.  Private to this directory; on the loop. */
#ifndef DFS_GATEWAY_FS_FUSE_INVALIDATION_H
#define DFS_GATEWAY_FS_FUSE_INVALIDATION_H

#include "gateway/fs/fuse/request.h"

/* Has the kernel drop the attributes and pages of an inode, and then calls mount_invalidated() if `is_for_core`.  DFS_ENOMEM. */
int channel_invalidate(struct fuse_channel *c, uint64_t id, bool is_for_core);
/* Has it drop the pages from `offset` up to `end`, in the background.  Does nothing if memory has run out. */
void channel_drop_pages(struct fuse_channel *c, uint64_t id, uint64_t offset, uint64_t end);
/* Has it drop only the attributes.  That waits for no request, and is done when this returns.  Any thread. */
void channel_drop_attributes(struct fuse_channel *c, uint64_t id);
/* Does what mount_options.expire_name() asks for. */
bool channel_expire_name(struct fuse_channel *c, uint64_t directory, const char *name, struct mount_recall *recall);

#endif
