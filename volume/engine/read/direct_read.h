/* Reads of a .dat that bypass the page cache (volume/read/DESIGN.md).  They report no error.  After any failure the caller reads
 * through the cache, which works on every file system, and counts and reports errors.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_READ_DIRECT_READ_H
#define DFS_VOLUME_ENGINE_READ_DIRECT_READ_H

#include "net/sys/loop.h"
#include "volume/engine/core/volume.h"

/* A record is looked at this often, and gives its buffer up if another read has found no room meanwhile. */
#define DIRECT_RECORD_HOLD_MS    1000u
/* A volume is read through the cache for this long after a write, unless it holds a journal's data.  The shorter time is for disks
 * with fast reads, where an append that does meet a direct read loses little. */
#define DIRECT_READ_IDLE_MS      250
#define DIRECT_READ_FAST_IDLE_MS 20

/* A whole record in a borrowed buffer.  Zeroed, it has none. */
struct direct_record {
    const char *bytes; /* not verified; NULL without a buffer */

    /* private */
    void *buffer;
    struct loop_timer timer;
    uint64_t shortages;
};

/* Returns the n bytes at pos, or NULL if they are to be read through the cache.  They lie in *buffer, which the caller passes to
 * direct_buffer_free().  May block. */
const char *direct_read_range(const struct volume_gen *g, uint64_t pos, size_t n, void **buffer);

/* Reads the record of n bytes at pos.  False: it is to be read through the cache.  May block. */
bool direct_record_load(struct direct_record *d, const struct volume_gen *g, uint64_t pos, uint64_t n);
/* From now on the loaded record may lose its buffer between any two callbacks of the loop, on whose thread this is called. */
void direct_record_attach(struct direct_record *d, struct loop *loop);
/* Frees the buffer, if there is one.  On the loop, once the record is attached. */
void direct_record_release(struct direct_record *d);

#endif
