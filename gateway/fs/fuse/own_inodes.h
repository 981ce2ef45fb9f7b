/* No notification lowers a size or moves a directory, so threads of the server do that by system calls on its own mount.
 * Private to this directory. */
#ifndef DFS_GATEWAY_FS_FUSE_OWN_INODES_H
#define DFS_GATEWAY_FS_FUSE_OWN_INODES_H

#include "gateway/fs/fuse/request.h"

#define OWN_INODES_THREADS 16u
#define OWN_INODES_WAIT_MS 5000u /* for such a call, which may need a lock of the very thread that waits for it */

/* Runs the work on such a thread, or returns false.  Its done() must subtract 1 from `invalidations`.  On the loop. */
bool own_inodes_submit(struct fuse_channel *c, struct work *w);
/* An O_PATH descriptor of an inode that the kernel has cached, or -1.  It takes no lock of a directory.  Only in such work.
 * It needs root, and a mount that is still at its path. */
int own_inodes_open(const struct fuse_channel *c, uint64_t id, uint32_t generation);

#endif
