/* The snapshots that the users of a subvolume may know.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_SNAPSHOT_LIST_H
#define DFS_GATEWAY_FS_BASE_SNAPSHOT_LIST_H

#include "gateway/journal/pin_scope.h"
#include "gateway/service/arena.h"
#include "net/pb/fs.pb-c.h"

/* Sets out->snapshots, in the arena, to those of the whole file system and of that subvolume, which may be 0.  The oldest is first,
 * and has at least that checkpoint.  DFS_ENOMEM. */
int fs_snapshot_list(const struct journal_pins *pins, uint64_t subvolume, uint64_t first_checkpoint, struct arena *a,
                     Fs__Result *out);

#endif
