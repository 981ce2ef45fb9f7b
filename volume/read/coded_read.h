/* Loads the record of a stub from the shards for a GET or HEAD, and leaves it in a `struct needle_read` as the engine
 * would have.
 *
 * A small record is fetched whole and verified here. Of a large one the metadata is fetched first, and the data in pieces as the
 * client takes them. Loop thread. */
#ifndef DFS_VOLUME_READ_CODED_READ_H
#define DFS_VOLUME_READ_CODED_READ_H

#include "volume/http/handlers.h"
#include "volume/shards/shard_reader.h"

struct coded_read;

/* The reader of a loop, with its part of the memory for reconstructions. DFS_ENOMEM. */
int coded_reader_new(struct vs_loop *l, struct shard_reader **out);

/* `nr` has found a stub, and is borrowed. ready() is called once after each DFS_EAGAIN below, with 0 or one of their errors.
 * DFS_ENOMEM. */
int coded_read_new(struct http_req *r, struct needle_read *nr, void (*ready)(void *arg, int rc), void *arg,
                   struct coded_read **out);
/* In any state. It cancels what is being fetched. */
void coded_read_free(struct coded_read *c);
/* Whether a call of ready() is due. */
bool coded_read_is_awaited(const struct coded_read *c);

/* Fills in the results of `nr`, which are valid until the next load. `range` is the request's Range header, which tells where the
 * download will probably begin. DFS_EAGAIN. DFS_EUNAVAILABLE: too few shards can be reached. DFS_ECORRUPT, DFS_ENOMEM, DFS_EBUSY,
 * DFS_ECANCELLED. */
int coded_read_load(struct coded_read *c, struct bytes range);
/* Like needle_read_piece(), but the piece is always in memory. The data up to `end` may be fetched ahead. */
int coded_read_piece(struct coded_read *c, uint64_t off, uint64_t want, uint64_t end, struct http_piece *out);

/* The response after DFS_EUNAVAILABLE. */
void coded_reply_unavailable(struct http_req *r, uint32_t volume_id);

#endif
