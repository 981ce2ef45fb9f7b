/* Scales an image by starting a worker process and waiting for it. The calling thread must be allowed to block. */
#ifndef DFS_VOLUME_READ_IMAGE_SCALE_H
#define DFS_VOLUME_READ_IMAGE_SCALE_H

#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "volume/read/image_size.h"
#include "volume/read/image_worker.h"

/* An in-memory file, whose descriptor the worker inherits. */
int image_file_new(int *fd);
int image_file_add(int fd, struct bytes more);
void image_file_close(int fd);
/* image_memory_estimate() of such a file of n bytes.  DFS_ENOMEM. */
int image_file_estimate(int fd, size_t n, enum image_format as, const struct image_params *wanted, uint64_t limit_bytes,
                        uint64_t *memory_bytes);

/* fd: the whole image.  as: the format of the result.  memory_bytes: all that the process may use.  IMAGE_DONE: *out (free()) has
 * *n bytes.  IMAGE_FAILED also when the process took longer than IMAGE_WAIT_MS, or crashed. */
#define IMAGE_WAIT_MS 30000
enum image_verdict image_scale(int fd, enum image_format as, const struct image_params *wanted, uint32_t memory_bytes, char **out,
                               size_t *n);

#endif
