/* The machine's own wall clock, and the anchor with which cluster_clock.h guards clock_wall_ns() against it.  Any thread. */
#ifndef DFS_NET_SYS_SYSTEM_CLOCK_H
#define DFS_NET_SYS_SYSTEM_CLOCK_H

#include "net/sys/clock.h"

/* Two clocks agree if they differ by at most this.  Twice as much is less than the lifetime of a proof of the cluster key. */
#define CLOCK_TOLERANCE_S  120u
#define CLOCK_TOLERANCE_NS (CLOCK_TOLERANCE_S * NS_PER_S)

static inline uint64_t clock_distance(uint64_t a, uint64_t b)
{
    return a > b ? a - b : b - a;
}

static inline bool clocks_agree(uint64_t a_ns, uint64_t b_ns)
{
    return clock_distance(a_ns, b_ns) <= CLOCK_TOLERANCE_NS;
}

/* Rounds an offset to whole minutes, so that a message about it does not vary with the time in transit. */
static inline uint64_t clock_round_offset_s(uint64_t offset_s)
{
    return (offset_s + 30) / 60 * 60;
}

/* Unix time by CLOCK_REALTIME, unguarded.  net/clock/CLOCKS.md lists its few uses. */
uint64_t clock_system_ns(void);
uint64_t clock_system_s(void);

/* Declares that it was time_ns when the monotonic clock read mono_ns.  From then on clock_wall_ns() returns the system clock only
 * while that agrees with the anchor, and otherwise the anchor's time.  Zeros remove the anchor. */
void clock_set_anchor(uint64_t time_ns, uint64_t mono_ns);
/* What clock_wall_ns() returns if the system clock reads system_ns. */
uint64_t clock_anchored_ns(uint64_t system_ns);

#endif
