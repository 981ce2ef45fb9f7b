/* Reads the .dat (the data file) of an open volume, and counts read errors. Internal to the engine.
 *
 * A read names a *generation* of the volume: its open .dat and index, which a vacuum (compaction) replaces together
 * (core/volume.h). An offset is valid only in the generation in which it was looked up. While an in-place vacuum has not yet copied
 * some records, these calls take them from the old file (core/deferred.h).
 *
 * READ ERRORS. After VOLUME_READ_ERRORS_MAX consecutive errors, from any readers, the disk is not trusted with new data: the volume
 * is VOLUME_READ_FAILED until an operator marks it writable. A successful read resets the count, but does not end that state.
 * Cached data says nothing about the disk, so a successful cached read resets the count only if the last error was from a cached
 * read too. */
#ifndef DFS_VOLUME_ENGINE_RECORDS_GEN_READ_H
#define DFS_VOLUME_ENGINE_RECORDS_GEN_READ_H

#include "volume/engine/core/volume.h"

#define VOLUME_READ_ERRORS_MAX 5u

/* Reads n bytes at pos, all or nothing, with the errors of disk_read(). May block. */
int volume_gen_read(const struct volume_gen *g, void *buf, size_t n, uint64_t pos);
/* Asks a disk with slow reads for a long range at once, before it is read in parts. The kernel's readahead would fetch the range in
 * several steps with a seek each, and go on into other records. Does nothing on other disks. May block. */
void volume_gen_prefetch(const struct volume_gen *g, uint64_t pos, uint64_t n);
/* Like volume_gen_read(), but fills an unreadable page with bytes of value 1. Zeros would pass for a valid empty blob. These bytes
 * fail verification, and if they are read as a timestamp, it is older than that of any real write. */
int volume_gen_salvage(const struct volume_gen *g, void *buf, size_t n, uint64_t pos);
/* Reads only from the page cache, so an event loop may call it. Returns DFS_EAGAIN if the read would have to wait for the disk. */
int volume_gen_read_cached(const struct volume_gen *g, void *buf, size_t n, uint64_t pos);
/* Calls volume_gen_read_cached() or volume_gen_read(). */
static inline int volume_gen_read_either(const struct volume_gen *g, void *buf, size_t n, uint64_t pos, bool cached)
{
    return cached ? volume_gen_read_cached(g, buf, n, pos) : volume_gen_read(g, buf, n, pos);
}
/* Reads the header and the metadata of the record of an index entry, without its data. The strings of *n point into `trail`.
 * DFS_ECORRUPT if the record is not there. If the record is erasure-coded, only the stub that stands in its place is read, so *n
 * has no name, media type or stored headers. */
int volume_gen_read_needle(const struct volume_gen *g, const struct idx_row *row, uint8_t trail[NEEDLE_TRAILER_MAX],
                           struct needle *n);
/* Caches `sums`, the checksums of the blocks of the large record at pos, which must have no known damage. The caller keeps its own
 * reference to them. Any thread. */
void volume_gen_keep_sums(struct volume_gen *g, uint64_t pos, struct block_sums *sums);
/* Counts a read error from a call made elsewhere (sendfile). err is its errno. Any thread. */
void volume_gen_read_error(const struct volume_gen *g, int err);
/* Reports that a record was read completely, which may reset the count of errors. cached: all of it came from memory. Any
 * thread. */
void volume_gen_read_good(const struct volume_gen *g, bool cached);

#endif
