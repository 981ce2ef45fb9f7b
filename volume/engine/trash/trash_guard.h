/* Keeps the trash from being emptied needlessly: after the clock jumps ahead, or when evicting frees no space because a snapshot
 * holds the blocks. Internal to the engine. It does no I/O. */
#ifndef DFS_VOLUME_ENGINE_TRASH_TRASH_GUARD_H
#define DFS_VOLUME_ENGINE_TRASH_TRASH_GUARD_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct trash_guard {
    _Atomic uint64_t clock_offset_ns; /* trusted time minus monotonic time; 0 = not set */
    _Atomic uint64_t jumped_ns;       /* monotonic time of the jump; 0 = the wall clock is trusted */

    pthread_mutex_t lock;  /* protects the fields below; held during an eviction */
    uint32_t futile_count; /* consecutive evictions that freed too little */
    uint64_t futile_bytes; /* bytes that they should have freed */
    uint64_t free_bytes;   /* free space before the first of them */
    uint64_t futile_ms;    /* time of the last of them */
};

/* ---- time: any thread; span_ns is -undoDays ---- */
/* A larger jump is trusted only after it has lasted for span_ns. By then all older files have expired anyway. */
static inline uint64_t trash_guard_jump_ns(uint64_t span_ns)
{
    return span_ns / 4;
}

/* Sets the trusted time. */
void trash_guard_set_time(struct trash_guard *b, uint64_t time_ns);
/* Returns the wall clock, minus a jump that is not trusted yet. */
uint64_t trash_guard_time_ns(const struct trash_guard *b, uint64_t span_ns);
/* Call this every few seconds. Returns whether it has just detected a jump. */
bool trash_guard_follow_clock(struct trash_guard *b, uint64_t span_ns);

/* ---- space: under the lock ---- */
/* Returns whether an eviction is worth trying, given the current free space. */
bool trash_guard_allow_removal(struct trash_guard *b, uint64_t free_bytes);
/* Records the eviction of a file of `bytes` bytes. */
void trash_guard_note_removal(struct trash_guard *b, uint64_t bytes, uint64_t free_before, uint64_t free_after);

#endif
