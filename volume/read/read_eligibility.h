/* Decides whether the local replica is current enough to serve a read.
 *
 * A volume's replicas are the *members* of a replica set, whose *generation* grows with each change. A set is *unmanaged* if it has
 * one replica or one on SeaweedFS. A member is *verified* once it has been compared with the others, and *backfilled* while it
 * copies the volume. A *lease* is the leading master's promise not to remove it. A *stale* response may be out of date.
 *
 *   THE REPLICA IS                                       A CLIENT'S READ IS             A READ THAT A PEER PROXIES IS
 *   in no set, or alone in an unmanaged one              served                         served
 *   unmanaged, or in sync and verified; with a lease     served                         served
 *   the same without a lease, if no other member
 *   knows a newer generation                             served                         served
 *   unmanaged otherwise                                  served as stale                served as stale
 *   in sync otherwise, or in an unknown set              proxied, else served as stale  served as stale
 *   being backfilled, or outside the set                 proxied, else served as stale  rejected
 *
 * A read that would be served as stale, and does not allow that, waits and then fails (read_postponed.c). A replica that has lost
 * writes is never served, not even as stale (sets_hides()). Call these functions on the request's event loop. */
#ifndef DFS_VOLUME_READ_READ_ELIGIBILITY_H
#define DFS_VOLUME_READ_READ_ELIGIBILITY_H

#include "net/http/http_retry.h"
#include "volume/sets/sets.h"

enum read_decision { READ_SERVE, READ_SERVE_STALE, READ_FORWARD, READ_REJECT };

/* One pending decision. Set sets, relayed (a peer has proxied the read), done and arg, zero the rest, and keep it until done(). */
struct read_eligibility {
    struct sets *sets;
    bool relayed;
    void (*done)(void *arg, enum read_decision verdict); /* called once, asynchronously */
    void *arg;

    /* private */
    struct set_wait wait;
    uint32_t asked, confirmed; /* the generation that the other members were last asked about, and the one that they confirmed */
    uint32_t polls;
    bool settled;
};

/* Whether one of the table's first two rows applies. It needs no lock, system call or write to shared memory. */
bool read_eligible_at_once(struct sets *sets, uint32_t volume_id);
/* Decides a read for which read_eligible_at_once() was false. It may wait or ask the other members, and then calls x->done. */
void read_eligibility_ask(struct read_eligibility *x, struct loop *loop, uint32_t volume_id);
/* Checks, before a 404 is sent, that the replica which was allowed to serve has not meanwhile been replaced by an empty one. */
bool read_still_eligible(struct sets *sets, uint32_t volume_id);

#endif
