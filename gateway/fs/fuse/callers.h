/* What /proc says about the threads that use a mount.  FUSE gives a thread outside the mount's PID namespace the id 0. */
#ifndef DFS_GATEWAY_FS_FUSE_CALLERS_H
#define DFS_GATEWAY_FS_FUSE_CALLERS_H

#include "gateway/fs/mount/mount.h"

enum caller_state {
    CALLER_UNKNOWN,
    CALLER_RUNNING,
    CALLER_KILLED,  /* a signal is ending it */
    CALLER_EXITING, /* by itself, so the kernel discards every signal to it */
};

/* It never waits for the mount, so the loop may call it. */
enum caller_state caller_state_of(uint32_t thread);
/* The NFS server that the thread belongs to.  The loop may call this too. */
enum nfs_server caller_nfs_server(uint32_t thread);

/* For mount_options.callers. */
extern const struct mount_callers fuse_callers;

/* An O_PATH descriptor of a file that the thread has open on this connection, or -1.  The caller closes it.  It needs Linux 5.14,
 * and a thread of the same user or the right to trace it.  Not on the loop. */
int caller_open_file(uint32_t thread, uint32_t connection, uint64_t inode_number);

#endif
