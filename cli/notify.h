/* Notifications to systemd, as sd_notify(3) datagrams.  Without $NOTIFY_SOCKET nothing is sent.  Main thread. */
#ifndef DFS_CLI_NOTIFY_H
#define DFS_CLI_NOTIFY_H

#include "net/sys/loop.h"

/* Sends lines such as "READY=1".  Waits a second at most; a failure is logged. */
void notify(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

struct watchdog {
    struct loop_timer timer;
    uint64_t period_ms;
    bool pings;
    char silent[LOOP_NAME_BYTES]; /* a loop that has not responded during the last period, or "" */
};

/* If systemd has enabled its watchdog, pings it as long as every loop of the process responds.  is_probed: keeps `silent` up to
 * date without systemd, too. */
void watchdog_start(struct watchdog *w, struct loop *loop, bool is_probed);
/* Accepts a zeroed struct. */
void watchdog_release(struct watchdog *w);

#endif
