/* The read-only loop device on top of a disk's device, which its read-only raw publications share.  A read-only bind mount would
 * not stop writes to a device.  The kernel has all its state.
 *
 * The functions block, and return 0 or an errno.  One thread at a time for a device. */
#ifndef DFS_CLI_CSI_BLOCK_READ_ONLY_LOOP_H
#define DFS_CLI_CSI_BLOCK_READ_ONLY_LOOP_H

#include "cli/nbd/attach/device.h"

/* Finds or creates it. */
int read_only_loop_get(const char *device, char out[DEVICE_PATH_MAX]);
/* It is no error for these if there is none. */
int read_only_loop_grow(const char *device);
int read_only_loop_remove(const char *device);

#endif
