/* Notifications to systemd, as sd_notify(3) datagrams.  Without $NOTIFY_SOCKET nothing is sent.  Main thread. */
#ifndef DFS_CLI_NOTIFY_H
#define DFS_CLI_NOTIFY_H

#include "net/sys/loop.h"
#include "net/sys/roll_call.h"

/* Sends lines such as "READY=1".  Waits a second at most; a failure is logged. */
void notify(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

struct watchdog {
    struct loop_timer timer;
    uint64_t period_ms, elapsed_ms; /* between pings; since the last one was due */
    uint32_t tick_ms;
    bool pings;
    char silent[ROLL_CALL_NAME_BYTES]; /* a thread that has stopped, or has not responded for a period; or "" */
};

/* Keeps `silent` and net/sys/own_fault.h up to date.  If systemd has enabled its watchdog, pings it while no thread is silent. */
void watchdog_start(struct watchdog *w, struct loop *loop);
/* Accepts a zeroed struct. */
void watchdog_release(struct watchdog *w);

#endif
