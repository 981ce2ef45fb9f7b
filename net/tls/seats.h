/* A handshake takes up to 256 KB and a millisecond of computing before anything is known of the client.  So a process has only so
 * many seats for them, shares these by address, and computes on threads that do not serve.
 *
 * An address that asks for more than its ration is a crowd.  Crowds leave some seats free, and their threads give way to all
 * others.  A seat that becomes free goes to the waiting address that has the fewest.
 *
 * Any loop; a seat belongs to the loop of its connection. */
#ifndef DFS_NET_TLS_SEATS_H
#define DFS_NET_TLS_SEATS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include "net/sys/work.h"

#define SEATS 512u
#define SEATS_FOR_CROWDS 448u /* a crowd sits down only while fewer are taken */
#define SEATS_RATION 16u      /* of one address: at a time, and in one second */

/* Private.  A zeroed one may be left. */
struct seat {
    LIST_ENTRY(seat) entry;
    struct seat_source *source;
    struct work *step;
    enum { SEAT_NONE, SEAT_AWAITED, SEAT_TAKEN } state;
    bool in_crowd;
};

/* Starts the threads.  DFS_ENOMEM, DFS_ENOTHREAD.  Main thread. */
int seats_start(void);
/* Before the loops end; afterwards nothing is posted to them.  Fine without a start.  Main thread. */
void seats_stop(void);

/* For a client at that address.  step: the next step of its handshake, which outlives the seat. */
void seat_init(struct seat *s, const struct sockaddr_storage *client, struct work *step);

enum seat_turn {
    SEAT_SUBMITTED, /* the step runs on a thread, now or when there is a seat */
    SEAT_RUN_HERE,  /* there are no threads: the caller has a seat, and does the step itself */
    SEAT_REFUSED,   /* there are no threads, and no seat */
};
/* Takes a seat unless s has one.  Not again before the step is done. */
enum seat_turn seat_step(struct seat *s);
/* Takes back a step that still waits for a seat.  False: it is too late, and its done() will come. */
bool seat_withdraw(struct seat *s);
/* Whether a client waits that has as good a right to this seat. */
bool seat_is_wanted(const struct seat *s);
/* Not while a step is submitted.  One that was never taken is fine. */
void seat_leave(struct seat *s);

#endif
