/* What keeps the attic from being emptied for nothing: by a clock that jumps ahead, or for room that a snapshot holds on to.
 * Internal to the engine.  Nothing here touches a file. */
#ifndef DFS_VOLUME_ENGINE_TRASH_TRASH_GUARD_H
#define DFS_VOLUME_ENGINE_TRASH_TRASH_GUARD_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct trash_guard {
    _Atomic uint64_t clock_offset_ns; /* the time that is believed, less the monotonic one; 0 = none is set */
    _Atomic uint64_t jumped_ns;       /* monotonic; 0 = the clock is believed */

    pthread_mutex_t lock; /* for the rest, and held while a file goes for its room */
    uint32_t futile_count; /* removals in a row that have freed too little */
    uint64_t futile_bytes; /* that they should have */
    uint64_t free_bytes;  /* before the first of them */
    uint64_t futile_ms;   /* of the last one */
};

/* ---- time: any thread; span_ns is -undoDays ---- */
/* A clock that is further ahead is believed only when that has lasted for span_ns.  By then all older files are over anyway. */
static inline uint64_t trash_guard_jump_ns(uint64_t span_ns)
{
    return span_ns / 4;
}

/* The attic's time goes on from this one. */
void trash_guard_set_time(struct trash_guard *b, uint64_t time_ns);
/* The wall clock, without a jump that is not believed yet. */
uint64_t trash_guard_time_ns(const struct trash_guard *b, uint64_t span_ns);
/* Every few seconds.  Returns whether a jump has just been found. */
bool trash_guard_follow_clock(struct trash_guard *b, uint64_t span_ns);

/* ---- room: under the lock ---- */
/* Whether a removal may be of use, with so much free now. */
bool trash_guard_allow_removal(struct trash_guard *b, uint64_t free_bytes);
/* A file of so many bytes has gone. */
void trash_guard_note_removal(struct trash_guard *b, uint64_t bytes, uint64_t free_before, uint64_t free_after);

#endif
