/* The locks whose descriptors were just closed.  A kernel tells its mount of the last close() only after that has returned, so a
 * request that such a lock is in the way of waits, and does not fail.  The table is in memory, and mutual exclusion does not rest
 * on it.  Times are those of clock_mono_ms().  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_STORE_CLOSING_LOCKS_H
#define DFS_GATEWAY_FS_STORE_CLOSING_LOCKS_H

#include <stdint.h>

#include "net/pb/fs.pb-c.h"

/* After a close(), the mount has so long to say that it was the last.  Nothing tells it that a duplicate is still open, so this is
 * also how long a request may wait in vain. */
#define FS_CLOSE_GRACE_MS    250u
#define FS_RELEASE_SILENT_MS 1000u /* for which a release counts as pending, unless the mount repeats it */
#define FS_CLOSING_LOCKS_MAX 4096u /* further ones count as held */

/* Zero it. */
struct fs_closing_locks {
    struct fs_closing_lock *locks;
    uint32_t count, cap;
    uint64_t last_number;
};

/* Notes a Closing for the owner of the lock.  Each close gets a higher number, which its release keeps. */
void fs_closing_locks_add(struct fs_closing_locks *c, uint64_t client, uint64_t inode, const Fs__Lock *lock, bool is_last);
/* The number of the close that may end the lock, or 0. */
uint64_t fs_closing_locks_number(const struct fs_closing_locks *c, uint64_t client, uint64_t inode, const Fs__Lock *lock);
/* Does nothing if the owner of the lock has no entry. */
void fs_closing_locks_remove(struct fs_closing_locks *c, uint64_t client, uint64_t inode, const Fs__Lock *lock);
/* Leaves it empty. */
void fs_closing_locks_release(struct fs_closing_locks *c);

#endif
