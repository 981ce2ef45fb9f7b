/* Makes the kernel follow a directory that another host has moved, which it cannot do inside a rename.  DESIGN.md has the steps.
 * Private to this directory; on the loop. */
#ifndef DFS_GATEWAY_FS_FUSE_MOVES_H
#define DFS_GATEWAY_FS_FUSE_MOVES_H

#include "gateway/fs/fuse/request.h"

/* Before the response to a thread's LOOKUP that has found such a directory. */
void moves_add(struct fuse_channel *c, uint32_t thread, uint64_t parent, const char *name);
/* Whether the kernel must not cache the attributes of this inode. */
bool moves_await_getattr(const struct fuse_channel *c, uint64_t id);
/* For a GETATTR or LOOKUP that has succeeded.  If it returns true, it sends the response itself, later. */
bool moves_hold(const struct fuse_request *r, bool is_lookup);
/* Whether this thread of the server is repeating a lookup. */
bool moves_have_thread(const struct fuse_channel *c, uint32_t thread);
/* Sends the responses that are held back.  A lookup may wait for a lock of their callers, and no timer runs during an unmount. */
void moves_stop(struct fuse_channel *c);
/* When no work of own_inodes.h is left. */
void moves_release(struct fuse_channel *c);

#endif
