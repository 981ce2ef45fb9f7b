/* What the gateway's cleaner and its drainer share.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_REWRITE_H
#define DFS_GATEWAY_FS_BASE_REWRITE_H

#include "net/pb/fs.pb-c.h"

/* Turns extents into those of one new needle that has their bytes in their order, and joins the adjacent ones.  Returns how many
 * are left. */
size_t fs_rewrite_extents(Fs__Extent **extents, size_t count);

#endif
