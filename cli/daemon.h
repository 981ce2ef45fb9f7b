/* What every daemon does at start and at the end: limits, umask, signals, files with its number.  Used by cli only. */
#ifndef DFS_CLI_DAEMON_H
#define DFS_CLI_DAEMON_H

#include "conf/config.h"
#include "net/sys/loop.h"

struct daemon;

/* Before the first thread: blocks all signals that are taken by signalfd, raises the limit of open files, sets umask 027,
 * seeds randomness, opens the log.  0 or -1 after one line. */
int daemon_prepare(const struct config *c);

struct daemon_calls {
    void (*stop)(void *arg);                         /* SIGTERM or SIGINT, once; a second signal ends the process at once */
    void (*tune)(const struct config *c, void *arg); /* SIGHUP has read these options; borrowed for the call */
    void *arg;
};

/* Takes the signals on the loop.  SIGHUP also opens the log anew, and reads keys.  DFS_ENOMEM, DFS_EIO. */
int daemon_new(struct loop *loop, const struct config *c, struct daemon_calls calls, struct daemon **out);

/* Everything runs: tells systemd, and writes the pid file.  Not before, since a second daemon that ends because the first has the
 * ports must leave the first one's file alone.  DFS_EIO after one line. */
int daemon_started(struct daemon *d);

/* Removes the pid file if it was written, writes the CPU summary that -cpuprofile asked for. */
void daemon_free(struct daemon *d);

#endif
