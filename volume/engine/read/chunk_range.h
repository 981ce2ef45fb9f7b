/* Reads a range of a large S3 chunk (one stored part of an object) without the rest of its record.  The range is r->wanted.
 *
 * A record has one CRC for all its data, so verifying a range would normally mean reading everything.  A chunk of an S3 object,
 * however, stores a checksum for each block behind its data (needle/s3_chunk.h).  These sums are trusted only to confirm blocks. If
 * they are absent or contradict the range, the caller verifies the whole record, and that decides whether it is corrupt. Internal
 * to the engine. */
#ifndef DFS_VOLUME_ENGINE_READ_CHUNK_RANGE_H
#define DFS_VOLUME_ENGINE_READ_CHUNK_RANGE_H

#include "volume/engine/read/volume_read.h"

/* Returns whether the blocks of the range seem to be in the page cache.  Never blocks. */
bool chunk_range_is_cached(const struct needle_read *r, const struct volume_gen *g);
/* Asks the disk for the blocks of the range and for the record's header and trailer, without waiting.  This keeps the later reads
 * from starting the kernel's readahead.  Call it on a thread that may block. */
void chunk_range_prefetch(const struct needle_read *r, const struct volume_gen *g);
/* Verifies the blocks of the range with the stored sums, once the record's header and trailer are decoded into r->needle.  *out
 * gets a reference to the sums if they confirm the blocks, and NULL otherwise.  DFS_EIO, DFS_ECORRUPT: the blocks cannot be read.
 * DFS_ENOMEM.  Call it on a thread that may block. */
int chunk_range_verify(const struct needle_read *r, const struct volume_gen *g, struct block_sums **out);

#endif
