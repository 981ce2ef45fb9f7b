/* Memory mappings of the parts of .dat files that are read again and again, so that their pages can be verified or copied without a
 * read call.  A *window* is an aligned range of HOT_WINDOW_BYTES in one file.
 *
 * Mapping a page costs about as much as copying it, so a window is mapped only after twice its size has been copied from it between
 * two sweeps.  Mapped pages count in the resident size of the process, and the kernel does not drop them on request.  So the
 * windows of all files together have a limit, which is at most 1 GiB, and a periodic *sweep* unmaps those that are idle.
 *
 * No read depends on a window: if hot_windows_inspect() returns false, the caller reads the bytes in the usual way.  Any thread may
 * call these functions, except that an event loop must not call hot_windows_sweep(). */
#ifndef DFS_VOLUME_ENGINE_CORE_HOT_WINDOWS_H
#define DFS_VOLUME_ENGINE_CORE_HOT_WINDOWS_H

#include <stdint.h>

#include "net/sys/bus_guard.h"

#define HOT_WINDOW_BYTES    (4u << 20)
#define HOT_RANGE_BYTES_MAX (256u << 10) /* the longest range that hot_windows_inspect() accepts */

struct volume_gen;

/* Counts bytes at `pos` that a read has copied from the page cache, and maps their window once it is hot.  The window is not mapped
 * if all windows would then cover more than limit_bytes.  Never waits. */
void hot_windows_count_copy(const struct volume_gen *g, uint64_t pos, uint32_t bytes, uint64_t limit_bytes);
/* Calls inspect() on that range of the file, and returns its result.  Also returns false if the range is not mapped, is not wholly
 * in the page cache, or cannot be read.  Like sendfile(), the call waits for the disk only if a page is evicted just after it was
 * seen. */
bool hot_windows_inspect(const struct volume_gen *g, uint64_t pos, uint32_t bytes, bus_guard_fn *inspect, const void *arg);
/* Unmaps the windows of g's file, after the inspections in progress.  Call it before g is freed, and before its pages are dropped
 * from the cache. */
void hot_windows_release(const struct volume_gen *g);
/* Unmaps the windows that were not inspected since the last sweep.  Not on a loop. */
void hot_windows_sweep(void);

#endif
