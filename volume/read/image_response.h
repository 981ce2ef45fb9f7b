/* Responds with an image in the requested size (?width=, ?height=, ?mode=fit|fill, ?crop_x1=, crop_y1, crop_x2, crop_y2).
 *
 * The server fetches the whole image from its own address like any file, so the image may be large, compressed, chunked, or corrupt
 * here and intact on another replica. Its memory counts against the limit for responses (answer_share.h). A *worker* process then
 * scales it. Each worker is awaited by a thread of the pool data_path.images, so the pool's size limits their number.
 *
 * The workers share IMAGE_WORKERS_BYTES: each waits until its estimate fits, and cannot use more than it was granted. One that
 * needs more than all of that runs alone, and takes the rest from the memory for responses. Call these functions on the request's
 * loop. */
#ifndef DFS_VOLUME_READ_IMAGE_RESPONSE_H
#define DFS_VOLUME_READ_IMAGE_RESPONSE_H

#include "volume/read/read_op.h"

#define IMAGE_THREADS_MAX 4u
#define IMAGE_WORKERS_BYTES (160u << 20)
/* For each thread of the pool, one image is scaled and one is fetched. All others wait in a queue, without memory for their
 * data. */
#define IMAGE_SLOTS_PER_THREAD 2u
#define IMAGE_QUEUE_MS          (5u * 60u * 1000u)

/* Whether the request asks for a different size. `name` is the file name that the response would have. */
bool image_is_wanted(const struct read_op *op, struct bytes name);

/* Takes over op, and later passes it to read_response() with the scaled image, or unchanged if there is nothing to scale. length
 * and gzip_encoding are the arguments of read_response(). */
void image_response(struct read_op *op, struct bytes name, uint64_t length, bool gzip_encoding);

/* Returns the X-Dfs-Reason if the image could not be scaled and is served as stored, or NULL. */
const char *image_unscaled(const struct image_read *g);

void image_read_free(struct image_read *g);
/* Stops fetching the image because the client is gone. Returns true if no work is in flight any more, so that g may be freed. */
bool image_read_stop(struct image_read *g);

#endif
