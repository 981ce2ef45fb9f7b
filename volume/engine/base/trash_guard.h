/* Keeps the trash, which holds deleted data for undo, from being emptied needlessly. Internal to the engine. It does no I/O.
 *
 * There are two such cases. After a start with the clock ahead, every file would seem to have expired, so ages are measured by the
 * monotonic clock for a while. And if a snapshot holds the blocks, evicting files frees no space, so evictions pause after a few
 * *futile* ones. */
#ifndef DFS_VOLUME_ENGINE_BASE_TRASH_GUARD_H
#define DFS_VOLUME_ENGINE_BASE_TRASH_GUARD_H

#include <pthread.h>
#include <stdint.h>

struct trash_guard {
    /* Until the monotonic clock reaches doubted_until_ns, the wall clock is not trusted, and the present time is the monotonic
     * clock plus offset_ns. Both fields are constant once trash_dir_attach() has set them. */
    uint64_t doubted_until_ns, offset_ns;

    pthread_mutex_t lock;  /* protects the fields below; held during an eviction */
    uint32_t futile_count; /* consecutive evictions that freed too little */
    uint64_t futile_bytes; /* bytes that those evictions should have freed */
    uint64_t free_bytes;   /* free space before the first of those evictions */
    uint64_t futile_ms;    /* time of the last of those evictions */
};

/* The caller of both functions holds the guard's lock. */

/* Returns whether an eviction is worth trying, given the current free space. */
bool trash_guard_allow_removal(struct trash_guard *b, uint64_t free_bytes);
/* Records the eviction of a file of `bytes` bytes. The eviction was futile unless it freed more than half of them. */
void trash_guard_note_removal(struct trash_guard *b, uint64_t bytes, uint64_t free_before, uint64_t free_after);

#endif
