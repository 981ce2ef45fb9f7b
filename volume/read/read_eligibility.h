/* Decides whether the local replica may serve a read.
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
 * A read that would be served as stale, and does not allow that, waits and then fails (read_postponed.c).
 * A replica that has lost writes is never served, not even as stale (sets_hides()).
 *
 * Loop thread. */
#ifndef DFS_VOLUME_READ_READ_ELIGIBILITY_H
#define DFS_VOLUME_READ_READ_ELIGIBILITY_H

#include "net/http/http_retry.h"
#include "volume/sets/sets.h"

enum read_decision { READ_SERVE, READ_SERVE_STALE, READ_FORWARD, READ_REJECT };

/* Set sets, relayed, done and arg, and zero the rest. It must stay valid until done() is called. */
struct read_eligibility {
    struct sets *sets;
    bool relayed;
    void (*done)(void *arg, enum read_decision verdict); /* called once, asynchronously */
    void *arg;

    /* private */
    struct set_wait wait;
    uint32_t asked, confirmed; /* generations */
    uint32_t polls;
    bool settled;
};

/* Checks the first two rows of the table, without a lock, a system call or a write to shared memory. */
bool read_eligible_at_once(struct sets *sets, uint32_t volume_id);
/* Decides the remaining cases. */
void read_eligibility_ask(struct read_eligibility *x, struct loop *loop, uint32_t volume_id);
/* Checks, before a 404, that an eligible replica has not meanwhile been replaced by an empty one. */
bool read_still_eligible(struct sets *sets, uint32_t volume_id);

#endif
