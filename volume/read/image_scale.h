/* Scales an image by starting a worker process and waiting for it. The calling thread must be allowed to block. */
#ifndef DFS_VOLUME_READ_IMAGE_SCALE_H
#define DFS_VOLUME_READ_IMAGE_SCALE_H

#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "volume/read/image_size.h"
#include "volume/read/image_worker.h"

/* These three create, append to and close an in-memory file for an image.  The worker inherits its descriptor. */
int image_file_new(int *fd);
int image_file_add(int fd, struct bytes more);
void image_file_close(int fd);
/* Sets *memory_bytes to image_memory_estimate() for the image in fd, which has n bytes.  Returns 0 or DFS_ENOMEM. */
int image_file_estimate(int fd, size_t n, enum image_format as, const struct image_params *wanted, uint64_t limit_bytes,
                        uint64_t *memory_bytes);

/* Scales the image in fd into the format `as`, in a process that may use memory_bytes.  After IMAGE_DONE, *out has the *n bytes of
 * the result, and the caller frees it.  A process that crashes or takes longer than IMAGE_WAIT_MS gives IMAGE_FAILED. */
#define IMAGE_WAIT_MS 30000
enum image_verdict image_scale(int fd, enum image_format as, const struct image_params *wanted, uint32_t memory_bytes, char **out,
                               size_t *n);

#endif
