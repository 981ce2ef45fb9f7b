/* Reads of large records by a loop that is not attached to the store.  They succeed only for a record that is verified and in the
 * page cache, so they need no reader pool and no callback.  Any loop; volume_read.c and volume_read_large.c implement them. */
#ifndef DFS_VOLUME_ENGINE_READ_CACHED_READ_H
#define DFS_VOLUME_ENGINE_READ_CACHED_READ_H

#include "volume/engine/needle_io.h"

/* Opens the record r->fid of r->store, if that is content of a gateway and can be sent as it is.  Sets r->needle, r->data_crc,
 * and the file range of the data.  Whatever the result, the caller calls needle_read_release(). */
bool cached_read_open(struct needle_read *r, struct http_piece *data);
/* Whether that part of the data is still in the page cache, and has been there since it was verified. */
bool cached_read_is_valid(const struct needle_read *r, uint64_t off, uint64_t bytes);
/* Copies a part that was valid a moment ago.  Blocks only if it has been evicted since.  DFS_EIO, DFS_ECORRUPT. */
int cached_read_copy(const struct needle_read *r, uint64_t off, void *buf, size_t bytes);
/* Whether a read of that record's data at `off` would have to queue for a rotational disk.  This is only a hint. */
bool cached_read_would_queue(struct store *s, const struct fid *fid, uint64_t off);

#endif
