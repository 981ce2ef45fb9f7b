/* Whether this process has replicated writes that are slow, but make progress.  They hold memory for which other uploads may wait.
 * Times are those of clock_mono_ms().  Any thread. */
#ifndef DFS_VOLUME_BASE_SLOW_WRITES_H
#define DFS_VOLUME_BASE_SLOW_WRITES_H

#include <stdint.h>

/* Such a write has just made progress. */
void slow_writes_note(uint64_t now_ms);
/* Whether one has done so in the last half second. */
bool slow_writes_are_moving(uint64_t now_ms);

#endif
