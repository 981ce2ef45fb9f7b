/* Decides whether a thread polls for the next request of a lone client, instead of sleeping.  Waking an idle core can take longer
 * than the request itself, especially in a virtual machine.
 *
 * A thread polls only after several requests in a row, and only while CPU time is spare.  If most polls end without a request,
 * it stops and doubles that number, so a client that pauses costs little.  One thread only. */
#ifndef DFS_NET_SYS_POLLING_H
#define DFS_NET_SYS_POLLING_H

#include <stdint.h>

/* It starts zeroed. */
struct polling {
    uint32_t streak;      /* the client's requests in a row */
    uint32_t doublings;   /* of the streak that a poll needs */
    uint32_t misses;      /* polls without a request, less those with one */
    uint64_t measured_ns; /* when the thread was last measured */
    uint64_t waited_ns;   /* for how long it had then waited for a CPU */
    bool has_spare_cpu;
};

/* Call it after each request.  `continues`: it came from the same lone client as the one before.  Returns whether to poll. */
bool polling_is_due(struct polling *p, bool continues);
/* Call it after each poll. */
void polling_has_ended(struct polling *p, bool has_found_request);

#endif
