/* Reads of large records by a loop that is not attached to the store.  They succeed only for a record that has block sums and is
 * in the page cache, so they need no reader pool and no callback.  Any loop; volume_read.c and volume_read_large.c implement them.
 */
#ifndef DFS_VOLUME_ENGINE_READ_CACHED_READ_H
#define DFS_VOLUME_ENGINE_READ_CACHED_READ_H

#include "net/local_store.h"
#include "volume/engine/needle_io.h"

/* Opens the record r->fid of r->store, if that is content of a gateway and can be read in this way.  A partial read names
 * r->wanted.  Sets r->needle and r->data_crc.  Whatever the result, the caller calls needle_read_release(). */
bool cached_read_open(struct needle_read *r);
/* Describes the open record. */
struct local_needle cached_read_needle(const struct needle_read *r);
/* As read() of struct local_store. */
int cached_read_piece(const struct needle_read *r, struct local_piece *p);
/* Whether a read of that record's data at `off` would have to queue for a disk with slow reads.  This is only a hint. */
bool cached_read_would_queue(struct store *s, const struct fid *fid, uint64_t off);

#endif
