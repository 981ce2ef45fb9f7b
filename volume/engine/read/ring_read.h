/* Lets a short read that has missed the page cache wait for the disk on its event loop's io_uring (the *ring*), instead of on a
 * reader thread (volume/read/DESIGN.md).  A *step* is the part of a read that needs the disk, and waits for a *turn* in the disk's
 * queue.  A *load* only brings the step's bytes into the page cache, from where the caller then reads them.  Internal to the
 * engine. */
#ifndef DFS_VOLUME_ENGINE_READ_RING_READ_H
#define DFS_VOLUME_ENGINE_READ_RING_READ_H

#include "net/sys/disk_monitor.h"
#include "volume/engine/needle_io.h"

/* Checks, once for each data file of r's step, whether a ring can load it without blocking.  Call it on a reader thread. */
void ring_read_prepare(struct needle_read *r);

/* Called on the loop when the load that began at began_ns has ended.  It must pass `call`, the disk monitor's record of the load,
 * to disk_call_end(). */
typedef void ring_read_done(struct needle_read *r, bool is_loaded, struct disk_call call, uint64_t began_ns);

/* Starts to load the bytes of r's step, whose turn has come, into the page cache.  Returns false, and has done nothing, if the step
 * does not suit a ring, or the caller is not r's loop.  Any thread. */
bool ring_read_start(struct needle_read *r, ring_read_done *done);

#endif
