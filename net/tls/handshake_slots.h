/* A handshake costs up to 256 KB and a millisecond of CPU before the client is authenticated.  So a process has a limited number
 * of handshake slots, shares them by client address, and runs handshakes on threads that serve no requests.
 *
 * An address that exceeds its quota cannot take the last slots, and its handshakes run on low-priority threads unless it is
 * exempt (net/ip_quota.h).  A slot that becomes free goes to the waiting address that holds the fewest.
 *
 * Any loop; a slot belongs to the loop of its connection. */
#ifndef DFS_NET_TLS_HANDSHAKE_SLOTS_H
#define DFS_NET_TLS_HANDSHAKE_SLOTS_H

#include <stdint.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include "net/sys/work.h"

#define HANDSHAKE_SLOTS            512u
#define HANDSHAKE_SLOTS_OVER_QUOTA 448u /* an address over quota gets a slot only while fewer are in use */
#define HANDSHAKE_QUOTA            16u  /* per address: concurrently, and per second */

/* Private.  A zeroed one may be released. */
struct handshake_slot {
    LIST_ENTRY(handshake_slot) entry;
    struct handshake_source *source;
    struct work *step;
    enum { HANDSHAKE_IDLE, HANDSHAKE_QUEUED, HANDSHAKE_ACTIVE } state;
    bool over_quota;
    bool is_urgent;
};

/* Starts the threads.  DFS_ENOMEM, DFS_ENOTHREAD.  Main thread. */
int handshake_slots_start(void);
/* Call before the loops end; afterwards nothing is posted to them.  Allowed without a start.  Main thread. */
void handshake_slots_stop(void);

/* For a client at that address.  step: the next step of its handshake, which must outlive the slot. */
void handshake_slot_init(struct handshake_slot *s, const struct sockaddr_storage *client, struct work *step);
/* Before its first step: the client is this process, whose handshakes must not wait at a low priority. */
void handshake_slot_exempt(struct handshake_slot *s);
/* Before its first step: the port detects failures, so the steps must not wait behind a burst of connections to other ports. */
void handshake_slot_set_urgent(struct handshake_slot *s);

enum handshake_dispatch {
    HANDSHAKE_SUBMITTED, /* the step runs on a thread, now or when a slot is free */
    HANDSHAKE_RUN_HERE,  /* no threads: the caller has a slot, and runs the step itself */
    HANDSHAKE_REJECTED,  /* no threads, and no free slot */
};
/* Acquires a slot unless s has one, and submits the step.  Do not call it again before the step is done. */
enum handshake_dispatch handshake_slot_submit(struct handshake_slot *s);
/* Cancels a step that is still waiting for a slot.  False: it is too late, and its done() will be called. */
bool handshake_slot_cancel(struct handshake_slot *s);
/* Whether a client is waiting whose address holds no more slots than this one's. */
bool handshake_slot_is_contended(const struct handshake_slot *s);
/* Do not call it while a step is submitted.  Accepts a slot that was never acquired. */
void handshake_slot_release(struct handshake_slot *s);

#endif
