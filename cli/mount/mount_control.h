/* The side of a mount's process in mount_socket.h.  It serves root and the user of the process.  The mount's loop. */
#ifndef DFS_CLI_MOUNT_MOUNT_CONTROL_H
#define DFS_CLI_MOUNT_MOUNT_CONTROL_H

#include <sys/queue.h>

#include "gateway/fs/fuse/fuse_server.h"

/* Zero it.  Its fields are private. */
struct mount_control {
    struct loop *loop;
    struct mount *mount;
    const struct fuse_server *server;
    struct event *listener;
    struct loop_timer tick;
    LIST_HEAD(, control_client) clients;
    uint32_t client_count;
};

/* Call it when the server has mounted.  The arguments are borrowed.  Returns 0 or an errno. */
int mount_control_start(struct mount_control *c, struct loop *loop, struct mount *m, const struct fuse_server *server);
/* Reports to all commands that the mount has stopped, with that errno, and frees everything.  Call it after mount_free(), and
 * before the loop is freed.  Allowed without a start. */
void mount_control_end(struct mount_control *c, int error);

#endif
