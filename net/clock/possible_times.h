/* The times that the present may be while the guard of the wall clock (cluster_clock.h) is in doubt.  A lifetime
 * begins at the latest of them, and nothing expires before the earliest has reached its end (CLOCKS.md).
 *
 * Any thread.  These functions take a mutex only while a clock is wrong or has lately been corrected. */
#ifndef DFS_NET_CLOCK_POSSIBLE_TIMES_H
#define DFS_NET_CLOCK_POSSIBLE_TIMES_H

#include "net/sys/system_clock.h"

/* In Unix time.  Without a doubt, the first three are equal. */
struct possible_times {
    uint64_t earliest_ns, cluster_ns, latest_ns;
    /* The last jump back, until the earliest time has made up for it; otherwise zeros. */
    uint64_t back_from_ns, back_to_ns;
    /* The system clock has just jumped beyond latest_ns, and a few seconds will show whether that is outvoted. */
    bool awaits_vote;
};

/* Reads the clocks.  In a process without a guard, all times are the system clock. */
struct possible_times clock_possible_times(void);

/* The Unix time for a date from which a TTL, a trash or any other lifetime is measured. */
static inline uint64_t clock_latest_ns(void)
{
    return clock_possible_times().latest_ns;
}

static inline uint64_t clock_latest_s(void)
{
    return clock_latest_ns() / NS_PER_S;
}

#endif
