/* Reads an erasure-coded record for a GET or HEAD. The local volume has only a *stub* for such a record, which says where it is in
 * the *shards* on other servers. The result is left in the `struct needle_read` as if the record had been read locally.
 *
 * A small record is fetched whole and verified here. Of a large one the metadata is fetched first, and the data in pieces as the
 * client takes them. Call these functions on the request's event loop. */
#ifndef DFS_VOLUME_READ_CODED_READ_H
#define DFS_VOLUME_READ_CODED_READ_H

#include "volume/http/handlers.h"
#include "volume/shards/shard_reader.h"

struct coded_read;

/* Creates a loop's reader of shards, with its share of the memory for reconstructing missing data. Returns 0 or DFS_ENOMEM. */
int coded_reader_new(struct vs_loop *l, struct shard_reader **out);

/* Creates the state for reading the record whose stub `nr` has found; nr must outlive it. Whenever a function below has returned
 * DFS_EAGAIN, ready() is called once, with 0 or one of that function's errors. Returns 0 or DFS_ENOMEM. */
int coded_read_new(struct http_req *r, struct needle_read *nr, void (*ready)(void *arg, int rc), void *arg,
                   struct coded_read **out);
/* Cancels what is being fetched, and frees c. It may be called in any state. */
void coded_read_free(struct coded_read *c);
/* Whether the last call has returned DFS_EAGAIN, and ready() has not been called since. */
bool coded_read_is_awaited(const struct coded_read *c);

/* Fetches the record, or the metadata of a large one, into `nr`; that stays valid until the next load. `range` is the request's
 * Range header, which tells where the download will probably begin. Returns DFS_EAGAIN while it waits, DFS_EUNAVAILABLE if too few
 * shards can be reached, or DFS_ECORRUPT, DFS_ENOMEM, DFS_EBUSY or DFS_ECANCELLED. */
int coded_read_load(struct coded_read *c, struct bytes range);
/* Sets *out to at most `want` bytes of the data at `off`, in memory, or returns DFS_EAGAIN. It may fetch ahead up to `end`. */
int coded_read_piece(struct coded_read *c, uint64_t off, uint64_t want, uint64_t end, struct http_piece *out);

/* Responds with 503 because too few shards of the volume can be reached. */
void coded_reply_unavailable(struct http_req *r, uint32_t volume_id);

#endif
