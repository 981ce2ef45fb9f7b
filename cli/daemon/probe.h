/* The health check of a container: `dfs probe` asks the daemon at -probeSocket whether it serves.  A Unix socket needs no port,
 * certificate or key, so the same check fits every daemon and every configuration.  The daemon writes one line to each connection
 * and closes it.  Main thread. */
#ifndef DFS_CLI_DAEMON_PROBE_H
#define DFS_CLI_DAEMON_PROBE_H

#include "cli/daemon/notify.h"
#include "net/listener.h"

/* Zeroed, it is closed. */
struct probe_socket {
    struct listener *listener;
    struct loop *loop;
    const char *path;
    struct watchdog *watchdog;
};

/* Call it once all ports are open.  path and watchdog are borrowed.  A failure is only logged, because the daemon can serve. */
void probe_socket_open(struct probe_socket *s, struct loop *loop, const char *path, struct watchdog *watchdog);
/* Removes the socket, so that further probes fail. */
void probe_socket_close(struct probe_socket *s);

/* The command.  Blocks for a few seconds at most, and returns the exit status. */
int probe_main(const char *path);

#endif
