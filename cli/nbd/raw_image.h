/* Decides from its size and its first bytes whether a file can be a whole raw image.  Pure; any thread. */
#ifndef DFS_CLI_NBD_RAW_IMAGE_H
#define DFS_CLI_NBD_RAW_IMAGE_H

#include <stdint.h>

#define RAW_IMAGE_START_BYTES 4096u
#define RAW_IMAGE_ERROR_MAX   256u

/* `start` is padded with zeros.  After false, `why` continues a sentence whose subject is the file. */
bool raw_image_check(const char start[RAW_IMAGE_START_BYTES], uint64_t size_bytes, char why[RAW_IMAGE_ERROR_MAX]);

#endif
