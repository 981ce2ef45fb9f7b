/* A handshake takes up to 256 KB and a millisecond of computing before anything is known of the client.  So a process has only so
 * many seats for them, shares these by address, and computes on threads that do not serve.
 *
 * An address that asks for more than its ration is a crowd.  Crowds leave some seats free, and their threads give way to all
 * others.  A seat that becomes free goes to the waiting address that has the fewest.
 *
 * Any loop; a seat belongs to the loop of its connection. */
#ifndef DFS_NET_TLS_HANDSHAKE_SLOTS_H
#define DFS_NET_TLS_HANDSHAKE_SLOTS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include "net/sys/work.h"

#define HANDSHAKE_SLOTS            512u
#define HANDSHAKE_SLOTS_OVER_QUOTA 448u /* a crowd sits down only while fewer are taken */
#define HANDSHAKE_QUOTA            16u  /* of one address: at a time, and in one second */

/* Private.  A zeroed one may be left. */
struct handshake_slot {
    LIST_ENTRY(handshake_slot) entry;
    struct handshake_source *source;
    struct work *step;
    enum { HANDSHAKE_IDLE, HANDSHAKE_QUEUED, HANDSHAKE_ACTIVE } state;
    bool over_quota;
};

/* Starts the threads.  DFS_ENOMEM, DFS_ENOTHREAD.  Main thread. */
int handshake_slots_start(void);
/* Before the loops end; afterwards nothing is posted to them.  Fine without a start.  Main thread. */
void handshake_slots_stop(void);

/* For a client at that address.  step: the next step of its handshake, which outlives the seat. */
void handshake_slot_init(struct handshake_slot *s, const struct sockaddr_storage *client, struct work *step);

enum handshake_dispatch {
    HANDSHAKE_SUBMITTED, /* the step runs on a thread, now or when there is a seat */
    HANDSHAKE_RUN_HERE,  /* there are no threads: the caller has a seat, and does the step itself */
    HANDSHAKE_REJECTED,  /* there are no threads, and no seat */
};
/* Takes a seat unless s has one.  Not again before the step is done. */
enum handshake_dispatch handshake_slot_submit(struct handshake_slot *s);
/* Takes back a step that still waits for a seat.  False: it is too late, and its done() will come. */
bool handshake_slot_cancel(struct handshake_slot *s);
/* Whether a client waits that has as good a right to this seat. */
bool handshake_slot_is_contended(const struct handshake_slot *s);
/* Not while a step is submitted.  One that was never taken is fine. */
void handshake_slot_release(struct handshake_slot *s);

#endif
