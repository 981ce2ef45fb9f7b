/* Tells the holder which fragmented parts of a file have been read in sequence, so that it has them rewritten.  Only the mount can
 * know that, because it caches the extents.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_SCAN_REPORTS_H
#define DFS_GATEWAY_FS_MOUNT_SCAN_REPORTS_H

#include "gateway/fs/mount/state.h"

/* The handle reads the bytes from `from` to `to`, which the layout covers. */
void scan_reports_count(struct mount_handle *h, const struct file_layout *l, uint64_t from, uint64_t to);
/* Reports the parts that have been counted completely, in the background.  Nothing waits for the outcome. */
void scan_reports_send(struct mount *m, struct mount_handle *h);

#endif
