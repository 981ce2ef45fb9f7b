/* Startup and shutdown steps of every daemon: resource limits, umask, signals and the pid file.  Used only by cli. */
#ifndef DFS_CLI_DAEMON_DAEMON_H
#define DFS_CLI_DAEMON_DAEMON_H

#include "cli/daemon/reload.h"
#include "conf/config.h"
#include "net/sys/loop.h"

struct daemon;

/* Call before starting any thread.  Blocks the signals that signalfd handles, raises the open file limit, sets umask 027, seeds
 * the random generator and opens the log.  Returns 0, or -1 after printing an error. */
int daemon_prepare(const struct config *c);

/* Between that and the main loop: whether SIGTERM or SIGINT is waiting. */
bool daemon_is_told_to_stop(void);

struct daemon_calls {
    void (*stop)(void *arg);    /* SIGTERM or SIGINT, once; a second signal ends the process at once */
    void (*secured)(void *arg); /* the security settings may have changed */
    struct reload_calls reload; /* SIGHUP; the other two get the same argument */
};

/* Handles signals on the loop.  SIGHUP also reopens the log and reloads keys.  DFS_ENOMEM, DFS_EIO. */
int daemon_new(struct loop *loop, const struct config *c, struct daemon_calls calls, struct daemon **out);

/* Notifies systemd, writes the pid file and opens -probeSocket.  Call it only once everything runs: a second daemon that exits
 * because the ports are in use must not touch the first one's file.  Returns DFS_EIO after printing an error. */
int daemon_started(struct daemon *d);

/* reload_current() of the daemon. */
const struct config *daemon_options(const struct daemon *d);

/* Removes the pid file if it was written, writes the CPU summary that -cpuprofile asked for. */
void daemon_free(struct daemon *d);

#endif
