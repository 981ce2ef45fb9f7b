/* The process of a mount, or of the relay of a disk: its way into the background, its log and its signals.  Main thread. */
#ifndef DFS_CLI_MOUNT_MOUNT_PROCESS_H
#define DFS_CLI_MOUNT_MOUNT_PROCESS_H

#include "net/sys/loop.h"

/* The exit status is 1 after any error.  A parent that needs the cause names the descriptor of a file in this variable. */
#define MOUNT_ERRNO_VARIABLE "MOUNT_ERRNO_FD"

struct mount_process {
    /* The caller sets these before mount_process_take_signals(). */
    void (*signalled)(void *arg, int number); /* SIGTERM, SIGINT, SIGHUP or the extra one */
    void *arg;
    int extra_signal; /* or 0 */
    /* And these before mount_process_start(). */
    const char *log_name;  /* in syslog */
    bool is_in_background; /* already, because it has executed itself again */

    /* private */
    bool is_detached;
    int parent_fd;
    struct event *signals;
};

/* Starts the threads of the log and of TLS.  If `detaches`, it first forks, and returns only in the child, which logs to syslog.
 * The parent exits with 0 at mount_process_ready(), or else as the child does.  Returns 0 or DFS_E*. */
int mount_process_start(struct mount_process *p, bool detaches);
/* Until then, a signal ends the process.  Returns 0 or DFS_E*. */
int mount_process_take_signals(struct mount_process *p, struct loop *loop);
/* If the parent has passed such a file, writes this int to it, and closes it.  It is 0, or why the source cannot be opened. */
void mount_process_report_errno(int error);
/* Tells systemd and the parent.  A detached process leaves its session and its standard files. */
void mount_process_ready(struct mount_process *p);
/* Before the loop is freed. */
void mount_process_release(struct mount_process *p);

#endif
