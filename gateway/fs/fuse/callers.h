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

/* For mount_options.callers. */
extern const struct mount_callers fuse_callers;

#endif
