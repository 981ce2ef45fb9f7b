/* A handshake takes up to 256 KB before anything is known of the client, so a process has only so many seats for them.  When all
 * are taken, the client that has sat longest is cut off, once it has had a fair time.  Any thread. */
#ifndef DFS_NET_TLS_SEATS_H
#define DFS_NET_TLS_SEATS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

/* Zeroed at first. */
struct seat {
    TAILQ_ENTRY(seat) entry;
    uint64_t since_ms;
    int fd;
    enum { SEAT_NONE, SEAT_TAKEN, SEAT_CUT_OFF } state;
};

/* False: ask again later. */
bool seat_take(struct seat *s, int fd);
/* Before fd is closed.  One that was never taken is fine. */
void seat_leave(struct seat *s);

#endif
