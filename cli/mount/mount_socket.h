/* The socket through which a command waits for the process of a mount, which FUSE does not let umount(2) do.  Unlike a call on the
 * mount, it keeps nothing busy, works for root on a user's mount, and outlasts the unmount.
 *
 * It is a Unix socket of packets, with the abstract name dfs-mount/CONNECTION/TIME.  A command sends one of the two requests, gets
 * MOUNT_WAITING twice a second, and then MOUNT_COMMITTED.  It may then send another.  A process that ends sends MOUNT_STOPPED to
 * every command instead.  The two sides may be of different releases.  Any thread. */
#ifndef DFS_CLI_MOUNT_MOUNT_SOCKET_H
#define DFS_CLI_MOUNT_MOUNT_SOCKET_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum mount_message_kind {
    MOUNT_COMMIT = 1,         /* all that the mount has accepted so far */
    MOUNT_STOP_BUFFERING = 2, /* the same, and from then on the option writeback has no effect */
    MOUNT_WAITING = 3,
    MOUNT_COMMITTED = 4,
    MOUNT_STOPPED = 5,
};

/* A later release may append fields. */
struct mount_message {
    uint32_t kind;
    int32_t error;        /* why changes were lost or have conflicted, as an errno; ECANCELED: a signal has given them up */
    uint64_t dirty_bytes; /* see mount_dirty_bytes() */
    uint64_t stalled_ms;  /* see mount_stalled_ms() */
};

struct mount_socket_name {
    uint32_t connection; /* see kernel_connection_at() */
    /* Of the mount, because a process that is still stopping may have had the same connection.  It is too precise for another user
     * to take the name first. */
    uint64_t time_ns;
};

/* These two return a descriptor that does not block, or -1 with errno. */
int mount_socket_listen(uint32_t connection);
int mount_socket_connect(struct mount_socket_name name);
/* The sockets of this network namespace, the newest first.  Any user can create one.  The caller frees *out.  Blocks. */
size_t mount_socket_list(struct mount_socket_name **out);
/* Whether the other side is root or that user. */
bool mount_socket_is_trusted(int fd, uid_t user);

/* A message that finds no room or no receiver is dropped.  MOUNT_WAITING leaves room for the result. */
void mount_socket_send(int fd, struct mount_message message);
/* Returns 0, EAGAIN, or EPIPE if the other side has gone or has sent no such message. */
int mount_socket_receive(int fd, struct mount_message *out);

#endif
