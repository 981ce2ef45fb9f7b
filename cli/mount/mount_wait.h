/* A command's wait until a mount has committed its changes.  It asks the mount's process through mount_socket.h.  A mount that
 * has no such socket, or is in another network namespace, cannot be reached and gets an fsync() of its root.
 * The functions block.  Main thread. */
#ifndef DFS_CLI_MOUNT_MOUNT_WAIT_H
#define DFS_CLI_MOUNT_MOUNT_WAIT_H

#include "cli/mount/mount_socket.h"

#define MOUNT_WAIT_WHY_MAX 300u

enum mount_wait_result {
    MOUNT_IS_DURABLE,
    MOUNT_HAS_LOST,   /* changes, or may have; there is nothing left to wait for */
    MOUNT_IS_PENDING, /* the time is up, or the mount cannot be asked */
};

struct mount_wait {
    int fd;                        /* the socket, or -1 */
    struct mount_socket_name name; /* of that */
    const char *path;              /* borrowed; only needed without a socket */
    struct {
        pid_t child;
        int fd, error;
    } sync;                       /* private */
    char why[MOUNT_WAIT_WHY_MAX]; /* for the last result other than MOUNT_IS_DURABLE; a clause about "it" */
};

/* `path` is a resolved mount point of dfs, and `owner` the user who has mounted it. */
void mount_wait_open(struct mount_wait *w, const char *path, uid_t owner);
/* Sends MOUNT_COMMIT or MOUNT_STOP_BUFFERING, or starts the fsync().  mount_wait_finish() must follow. */
void mount_wait_ask(struct mount_wait *w, enum mount_message_kind kind);
/* Waits for the result of that, until `end_ms` of clock_mono_ms().  If the process has ended, `fd` becomes -1. */
enum mount_wait_result mount_wait_finish(struct mount_wait *w, uint64_t end_ms);
void mount_wait_close(struct mount_wait *w);

#endif
