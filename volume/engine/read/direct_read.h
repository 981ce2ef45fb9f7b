/* Reads from a volume's data file with direct I/O, bypassing the page cache (volume/read/DESIGN.md).  Internal to the engine.
 *
 * Much large data is read only once, and loading it into the cache would cost CPU time and evict other data.  These calls decide
 * whether a read bypasses the cache, and make it if so.  They report no error.  After any failure the caller reads through the
 * cache, which works on every file system, and counts and reports errors. */
#ifndef DFS_VOLUME_ENGINE_READ_DIRECT_READ_H
#define DFS_VOLUME_ENGINE_READ_DIRECT_READ_H

#include "net/sys/loop.h"
#include "volume/engine/core/volume.h"

/* The interval at which a record with a borrowed buffer checks whether another read has found no room, and if so frees it. */
#define DIRECT_RECORD_HOLD_MS    1000u
/* After a write, a volume is read through the cache for this long, because a direct read would make the next append wait.  Volumes
 * with the data of virtual disks are exempt.  The shorter time is for disks with fast reads, where an append that does meet a
 * direct read loses little. */
#define DIRECT_READ_IDLE_MS      250
#define DIRECT_READ_FAST_IDLE_MS 20

/* A whole record in a borrowed buffer (direct_buffer.h).  A zeroed struct has none. */
struct direct_record {
    const char *bytes; /* the record, not yet verified; NULL without a buffer */

    /* private */
    void *buffer;
    struct loop_timer timer;
    uint64_t shortages; /* the value of direct_buffer_shortages() at direct_record_attach() */
};

/* Reads n bytes at pos directly and returns them, or returns NULL if the caller must read them through the cache.  They lie in
 * *buffer, which the caller passes to direct_buffer_free().  May block. */
const char *direct_read_range(const struct volume_gen *g, uint64_t pos, size_t n, void **buffer);

/* Reads the record of n bytes at pos into a borrowed buffer.  Returns false if it is to be read through the cache.  May block. */
bool direct_record_load(struct direct_record *d, const struct volume_gen *g, uint64_t pos, uint64_t n);
/* Hands the loaded record to an event loop, on whose thread this is called.  From now on the record may lose its buffer between any
 * two callbacks of that loop, so that a slow client cannot keep the buffer from others. */
void direct_record_attach(struct direct_record *d, struct loop *loop);
/* Frees the buffer, if there is one.  Once the record is attached, only its loop may call this. */
void direct_record_release(struct direct_record *d);

#endif
