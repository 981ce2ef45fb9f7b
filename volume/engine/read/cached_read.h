/* Reads large records for an event loop other than the volume server's own, such as that of an S3 gateway in the same process
 * (net/local_store.h).
 *
 * These reads succeed only for a record that has cached checksums of its blocks (cache/block_sums.h) and is in the page cache, so
 * they never wait, and need no callback.  Any loop may call them; volume_read.c and volume_read_large.c implement them. */
#ifndef DFS_VOLUME_ENGINE_READ_CACHED_READ_H
#define DFS_VOLUME_ENGINE_READ_CACHED_READ_H

#include "net/local_store.h"
#include "volume/engine/needle_io.h"

/* Opens the record r->fid of r->store, and sets r->needle and r->data_crc.  Returns false unless the record holds data that a
 * gateway stored, has cached checksums and is in the page cache.  A partial read names its range in r->wanted.  Whatever the
 * result, the caller calls needle_read_release(). */
bool cached_read_open(struct needle_read *r);
/* Returns the length and the CRC of the open record's data. */
struct local_needle cached_read_needle(const struct needle_read *r);
/* Copies the piece of the open record that p describes, and verifies it (net/local_store.h).  Never waits for the disk. */
int cached_read_piece(const struct needle_read *r, struct local_piece *p);
/* Returns whether a read of the record's data at `off` would have to queue for a disk with slow reads.  This is only a hint. */
bool cached_read_would_queue(struct store *s, const struct fid *fid, uint64_t off);

#endif
