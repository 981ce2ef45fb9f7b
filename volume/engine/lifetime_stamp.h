/* Gives the lower limit for the timestamp of a record whose lifetime must not end early.
 *
 * A blob's TTL, and the period in which its delete can be undone, both run from the timestamp of a record.  The *cluster time* is
 * the best estimate of the present (net/clock/CLOCKS.md).  While the clocks of the cluster disagree, the true time may be later,
 * and a lifetime that began at the cluster time would end early.  The timestamp must then reach the latest time that may be right.
 * Any thread. */
#ifndef DFS_VOLUME_ENGINE_LIFETIME_STAMP_H
#define DFS_VOLUME_ENGINE_LIFETIME_STAMP_H

#include "net/clock/possible_times.h"

/* How far a record's timestamp may be ahead of the cluster time.  Servers treat a timestamp that is over a year ahead as corrupt,
 * so this limit stays a day below that. */
#define LIFETIME_STAMP_AHEAD_MAX_NS (364 * NS_PER_S * 86400)
/* The error text for a write with a TTL while lifetime_stamp_is_valid() is false. */
#define LIFETIME_STAMP_INVALID      "the clock has jumped ahead by a year or more: a TTL cannot begin until that is trusted"

/* Returns the least timestamp for a record that begins a lifetime, which is the latest time that may be right.  Returns 0 if that
 * time is the cluster time, or is too far ahead to be a valid timestamp. */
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
