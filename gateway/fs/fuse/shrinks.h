/* Lowers the kernel's size of a file that has shrunk.  Private to this directory; on the loop. */
#ifndef DFS_GATEWAY_FS_FUSE_SHRINKS_H
#define DFS_GATEWAY_FS_FUSE_SHRINKS_H

#include "gateway/fs/fuse/request.h"

/* See mount_options.lower_size(). */
bool shrinks_start(struct fuse_channel *c, uint64_t id);
/* Responds to a GETATTR that this has caused, and returns false for any other. */
bool shrinks_serve_getattr(fuse_req_t req, fuse_ino_t node);

#endif
