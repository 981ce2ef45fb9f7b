/* Lets a short read that has missed the page cache wait for the disk on its own event loop, instead of in the reader pool
 * (volume/read/DESIGN.md).  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_READ_RING_READ_H
#define DFS_VOLUME_ENGINE_READ_RING_READ_H

#include "net/sys/disk_monitor.h"
#include "volume/engine/needle_io.h"

/* Finds out whether loops may load the files of r's step, where that is not known yet.  Reader pool. */
void ring_read_prepare(struct needle_read *r);

/* Called on the loop when the load has ended, which has begun at began_ns.  It must end `call`. */
typedef void ring_read_done(struct needle_read *r, bool is_loaded, struct disk_call call, uint64_t began_ns);

/* Starts to load the bytes of r's step, whose turn has come, into the page cache.  Returns false, and has done nothing, if the step
 * is not for the ring of this thread.  Any thread. */
bool ring_read_start(struct needle_read *r, ring_read_done *done);

#endif
