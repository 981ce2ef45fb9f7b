/* Whether a clone fits in the quotas of its file system, and in the room that its collection can spare beside its clients
 * and their trash.  The functions block, return as those of fs_admin.h do, and run on the thread of `a`. */
#ifndef DFS_CLI_RESTORE_CLONE_ROOM_H
#define DFS_CLI_RESTORE_CLONE_ROOM_H

#include "gateway/tools/fs/fs_admin.h"

/* Earlier unfinished clones of the file system have the first claim.  ENOSPC: a new clone that names that
 * collection, or for "" none, does not fit. */
int clone_room_check(struct fs_admin *a, const Fs__Entry *entry, const Fs__Counters *source, const char *collection);
/* The same for the rest of a copy.  It has the garbage released that the clone needs, and waits for that.  If little
 * room would be left, it also waits until the figure has all earlier writes.  DFS_ECANCELLED. */
int clone_room_await(struct fs_admin *a, const Fs__Entry *entry, const Fs__Counters *source, const Fs__Subvolume *target,
                     const _Atomic bool *is_cancelled);
/* During the copy.  It waits only if garbage has taken the room since.  ENOSPC: others have taken it. */
int clone_room_confirm(struct fs_admin *a, const Fs__Entry *entry, const Fs__Counters *source, const Fs__Subvolume *target,
                       const _Atomic bool *is_cancelled);

#endif
