/* A picture in the size that was asked for (?width=, ?height=, ?mode=fit|fill, ?crop_x1=, crop_y1, crop_x2, crop_y2).
 *
 * The whole picture is fetched over our own address like any file, so it does not matter whether it is large, compressed, in chunks
 * or damaged here and sound elsewhere.  What it takes in memory is a share of what answers may (answer_share.h).  Loop thread; the
 * waiting is done by a pool (data_path.images), whose threads bound how many pictures are worked on at once.
 *
 * The workers share IMAGE_WORKERS_BYTES: each waits until its estimate fits, and cannot use more than it was granted.  One that
 * needs more than all of that runs alone, and takes the rest from the memory for responses. */
#ifndef DFS_VOLUME_READ_IMAGE_RESPONSE_H
#define DFS_VOLUME_READ_IMAGE_RESPONSE_H

#include "volume/read/read_op.h"

#define IMAGE_THREADS_MAX 4u
#define IMAGE_WORKERS_BYTES (160u << 20)
/* For each thread one picture is worked on and one is fetched; all others wait in line, which needs no memory for them. */
#define IMAGE_SLOTS_PER_THREAD 2u
#define IMAGE_QUEUE_MS          (5u * 60u * 1000u)

/* Whether the request asks for another size of it.  name: what the answer would call the file. */
bool image_is_wanted(const struct read_op *op, struct bytes name);

/* Takes op, which comes back to read_response(): with the new picture, or as it was when there is nothing to scale.  length and
 * gzip_encoding are read_response()'s. */
void image_response(struct read_op *op, struct bytes name, uint64_t length, bool gzip_encoding);

/* The X-Dfs-Reason of a picture that could not be scaled and is answered as it is stored; NULL: none. */
const char *image_unscaled(const struct image_read *g);

void image_read_free(struct image_read *g);
/* The client is gone.  True when nothing is in flight any more. */
bool image_read_stop(struct image_read *g);

#endif
