/* The locks of flock() and of open file descriptions end with the last close(), of which the kernel tells the mount only after that
 * has returned.  So each close() first announces to the holder that they may end, and other hosts wait for the outcome.  An
 * announcement releases nothing, and may fail.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_CLOSES_H
#define DFS_GATEWAY_FS_MOUNT_CLOSES_H

#include "gateway/fs/mount/state.h"

/* Ends a close() with that error, after announcing it if locks were taken through the handle and are still held.  The announcement
 * lasts while reads may hold the release back. */
void closes_announce(struct mount *m, struct mount_request *r, struct mount_handle *h, int error);
/* Keeps announcing that the locks of a handle are ending, until they have or the mount has stalled. */
void closes_announce_release(struct mount *m, struct mount_handle *h);
/* Call it when an unlock through the handle has ended, so that the announcement does not keep the file open. */
void closes_note_unlock(struct mount_handle *h);
/* Whether a request that does not wait should ask again after this conflict.  It waits only for the closes that preceded its first
 * result, because a later one shows that the lock was still held.  *awaited is 0 at first. */
bool closes_are_pending(const Fs__Result *result, uint64_t *awaited);

#endif
