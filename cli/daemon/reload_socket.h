/* `dfs config check` asks the daemons that run with the same file what a reload would do, because that depends on their state.
 *
 * A daemon listens at an abstract Unix socket that is named after its file and its command, so nothing has to be configured or
 * cleaned up.  It reads nothing from a connection.  It runs a reload that changes nothing (reload.h), writes the prediction, and
 * closes.  Only root and the daemon's own user get one.  Main thread. */
#ifndef DFS_CLI_DAEMON_RELOAD_SOCKET_H
#define DFS_CLI_DAEMON_RELOAD_SOCKET_H

#include <event2/event_struct.h>

#include "cli/daemon/reload.h"

/* Zeroed, it is closed. */
struct reload_socket {
    struct reload *reload;
    struct event event;
    int fd;
    int client_fd; /* waits for the prediction; -1 if none does */
    bool is_open;
};

/* A daemon without a file of options opens none.  A failure is ignored, because the daemon can serve. */
void reload_socket_open(struct reload_socket *s, struct reload *r);
void reload_socket_close(struct reload_socket *s);

/* Asks the daemons of that command which read the file of `c`, and calls fn with each prediction.  Blocks for some seconds at most
 * for each daemon. */
void reload_socket_ask(const struct config *c, enum command_id daemon, void (*fn)(const struct reload_prediction *p, void *arg),
                       void *arg);

#endif
