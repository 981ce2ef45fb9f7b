/* Notifications to systemd, as sd_notify(3) datagrams.  Without $NOTIFY_SOCKET nothing is sent. */
#ifndef DFS_CLI_DAEMON_NOTIFY_H
#define DFS_CLI_DAEMON_NOTIFY_H

#include <pthread.h>

#include "net/sys/roll_call.h"

/* Sends lines such as "READY=1".  Waits a second at most; a failure is logged.  Any thread. */
void notify(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/* It has its own thread, because the main loop accepts connections and must be watched too.  All fields are private. */
struct watchdog {
    pthread_t thread;
    pthread_mutex_t lock; /* for the last two fields */
    pthread_cond_t wake;
    uint64_t period_ms;
    bool pings, is_running;
    bool is_stopping;
    char silent[ROLL_CALL_NAME_BYTES];
};

/* Holds the roll call, and keeps net/sys/own_fault.h up to date.  If systemd has enabled its watchdog, pings it while no thread is
 * silent.  A failure is logged.  Main thread, like the next two. */
void watchdog_start(struct watchdog *w);
/* After the start.  Returns whether a thread has stopped, or has not responded for the time between two pings, and names it. */
bool watchdog_find_silent(struct watchdog *w, char name[ROLL_CALL_NAME_BYTES]);
/* Accepts a zeroed struct. */
void watchdog_release(struct watchdog *w);

#endif
