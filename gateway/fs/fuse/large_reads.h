/* Responds to large READs on threads of their own, because the two copies of their data would keep the loop busy.  Private to this
 * directory; on the loop. */
#ifndef DFS_GATEWAY_FS_FUSE_LARGE_READS_H
#define DFS_GATEWAY_FS_FUSE_LARGE_READS_H

#include "gateway/fs/fuse/request.h"

/* The hand_over() of struct mount_request, for a channel that has `responders`. */
bool large_reads_take(struct mount_request *core);

#endif
