/* A request for a pin outlives its tool: it waits at the masters for the next renewal, and then at the holder for a commit.  A
 * barrier tells when the requests from before it have taken effect or never will.  It stores nothing.  The journal's loop. */
#ifndef DFS_GATEWAY_JOURNAL_PIN_BARRIER_H
#define DFS_GATEWAY_JOURNAL_PIN_BARRIER_H

#include "gateway/journal/journal.h"

struct pin_barrier {
    uint64_t epoch;   /* 0 before the first poll */
    uint64_t renewal; /* the count of granted renewals at which the holder has the requests */
};

/* Whether no request from before the first poll can still add a pin whose name begins with `prefix`.  The first poll fills in *b.
 * It brings the next renewal forward if that is needed. */
bool pin_barrier_poll(struct journal *j, const char *prefix, struct pin_barrier *b);

#endif
