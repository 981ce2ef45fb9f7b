/* A run of removals, which is what `dfs undo` brings back to a directory or a prefix if it is given no time.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_REMOVAL_RUN_H
#define DFS_NET_CLUSTER_REMOVAL_RUN_H

#include <stdint.h>

#include "needle/bytes.h"

/* A shorter pause never ends a run.  So the whole second in which a run begins has no removal of the one before it. */
#define REMOVAL_PAUSE_MS      2000u
/* This one always does, and one between the two only if something was written (cli/undo/removals.c). */
#define REMOVAL_LONG_PAUSE_MS 300000u

/* Unix times.  Zeroed, it is empty. */
struct removal_run {
    uint64_t first_ms, last_ms;
};

/* Extends the run by `other`, unless a pause lies between the two.  Returns whether it has. */
static inline bool removal_run_join(struct removal_run *run, struct removal_run other)
{
    if (other.first_ms >= run->last_ms + REMOVAL_PAUSE_MS || run->first_ms >= other.last_ms + REMOVAL_PAUSE_MS)
        return false;
    *run = (struct removal_run){min_u64(run->first_ms, other.first_ms), max_u64(run->last_ms, other.last_ms)};
    return true;
}

/* Returns the two as one run, or else the later one. */
static inline struct removal_run removal_run_last(struct removal_run run, struct removal_run other)
{
    return removal_run_join(&run, other) || run.last_ms > other.last_ms ? run : other;
}

#endif
