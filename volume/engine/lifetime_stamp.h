/* Gives the lower limit for the timestamp of a record whose lifetime must not end early.
 *
 * A blob's TTL and its undo period both run from the timestamp of a record.  While the clocks of the cluster disagree, that
 * timestamp must therefore reach the latest time that may be right, and not just the cluster time, which is the best estimate
 * (net/clock/CLOCKS.md).  Any thread. */
#ifndef DFS_VOLUME_ENGINE_LIFETIME_STAMP_H
#define DFS_VOLUME_ENGINE_LIFETIME_STAMP_H

#include "net/clock/possible_times.h"

/* How far such a timestamp may be ahead of the cluster time.  This leaves a margin to the limits of stamp_is_credible() and
 * append_time_is_plausible(). */
#define LIFETIME_STAMP_AHEAD_MAX_NS (364 * NS_PER_S * 86400)
/* The error text for a write with a TTL while lifetime_stamp_is_valid() is false. */
#define LIFETIME_STAMP_INVALID      "the clock has jumped ahead by a year or more: a TTL cannot begin until that is trusted"

/* Returns the latest possible time if that is after the cluster time and is a valid timestamp, and otherwise 0. */
static inline uint64_t lifetime_stamp_ns(void)
{
    struct possible_times t = clock_possible_times();
    uint64_t ahead_ns = t.latest_ns - t.cluster_ns;

    return ahead_ns != 0 && ahead_ns <= LIFETIME_STAMP_AHEAD_MAX_NS ? t.latest_ns : 0;
}

/* Returns whether the latest possible time is close enough to the cluster time to be a valid timestamp. */
static inline bool lifetime_stamp_is_valid(void)
{
    struct possible_times t = clock_possible_times();

    return t.latest_ns - t.cluster_ns <= LIFETIME_STAMP_AHEAD_MAX_NS;
}

#endif
