/* A daemon tells other processes of its machine the path of its dfs.key.  It tells no secret, because an abstract socket also
 * reaches the containers on the host's network.  The socket is named after the port of a master, so nothing has to be configured or
 * cleaned up. */
#ifndef DFS_CLI_MACHINE_KEY_SOCKET_H
#define DFS_CLI_MACHINE_KEY_SOCKET_H

#include <event2/event_struct.h>
#include <limits.h>

#include "master/machines/dfs_key.h"
#include "net/sys/loop.h"

/* Zeroed, it is closed. */
struct key_socket {
    struct event event;
    char path[PATH_MAX];
    bool is_open;
};

/* Tells dfs_key_path() to those who ask for the first of these masters.  A failure is ignored.  On the loop's thread. */
void key_socket_open(struct key_socket *s, struct loop *loop, const char *masters);
void key_socket_close(struct key_socket *s);

/* Reads the dfs.key of a local daemon of these masters, or returns false.  It believes root and the caller's own user, and with
 * trusts_all any user who owns the file.  Blocks, for a second at most for each daemon; any thread. */
bool key_socket_find(const char *masters, bool trusts_all, struct dfs_key *out, char path[PATH_MAX]);

#endif
