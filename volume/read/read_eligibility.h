/* Whether this server's copy may answer a read.
 *
 *   THE COPY IS                             A CLIENT'S READ IS              A READ THAT ANOTHER SERVER RELAYS IS
 *   in no set, or alone in a loose one      answered                        answered
 *   in a loose set, or full and checked;
 *   with a lease                            answered                        answered
 *   the same without a lease, and no other
 *   member knows a newer generation         answered                        answered
 *   in a loose set otherwise                answered as stale               answered as stale
 *   full otherwise, or of an unknown set    relayed, else answered as stale answered as stale
 *   filling or outside                      relayed, else answered as stale refused
 *
 * Loop thread. */
#ifndef DFS_VOLUME_READ_READ_ELIGIBILITY_H
#define DFS_VOLUME_READ_READ_ELIGIBILITY_H

#include "net/http/http_retry.h"
#include "volume/sets/sets.h"

enum read_decision { READ_SERVE, READ_SERVE_STALE, READ_FORWARD, READ_REJECT };

/* Begins zeroed but for the first four, and stays until done. */
struct read_eligibility {
    struct sets *sets;
    bool relayed;
    void (*done)(void *arg, enum read_decision verdict); /* once, never inside */
    void *arg;

    /* private */
    struct set_wait wait;
    uint32_t asked, confirmed; /* generations */
    uint32_t polls;
    bool settled;
};

/* The first two rows.  No lock, no system call, no write to shared memory. */
bool read_eligible_at_once(struct sets *sets, uint32_t volume_id);
/* Finds out the rest. */
void read_eligibility_ask(struct read_eligibility *x, struct loop *loop, uint32_t volume_id);
/* Whether a copy that was allowed to answer is still no empty one in its place: asked before a 404. */
bool read_still_eligible(struct sets *sets, uint32_t volume_id);

#endif
