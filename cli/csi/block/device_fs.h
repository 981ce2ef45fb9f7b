/* Mounts and grows the file system on a device.  These calls wait in the kernel for as long as the disk stalls, so they are meant
 * for child_call.h, and leave their descriptors to the end of that process.  They return 0 or an errno. */
#ifndef DFS_CLI_CSI_BLOCK_DEVICE_FS_H
#define DFS_CLI_CSI_BLOCK_DEVICE_FS_H

#include "cli/csi/access.h"

#define DEVICE_FS_NOTE_MAX 256u

/* Reads the first block, and not from the cache.  *out is NULL if it is that of no known file system. */
int device_fs_probe(const char *device, const struct disk_format **out);
/* Mounts it, grows it to the device's size, and applies the fsGroup.  Only then does the mount appear on the directory, so a
 * process that is killed leaves none.  The note has the step that has failed.  After 0, it may say that the growth has. */
int device_fs_mount(const char *device, const struct disk_format *format, const struct csi_access *access, const char *directory,
                    char note[DEVICE_FS_NOTE_MAX]);
/* Grows the file system of a mount, also of a read-only one. */
int device_fs_grow(const char *directory, uint64_t size_bytes);

#endif
