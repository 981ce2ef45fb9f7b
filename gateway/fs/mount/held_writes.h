/* Decides what becomes of the batches that an exported mount holds after a failed commit: they are committed once that
 * may succeed, and dropped if another host has changed the file.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_HELD_WRITES_H
#define DFS_GATEWAY_FS_MOUNT_HELD_WRITES_H

#include "gateway/fs/mount/operation.h"

/* The errno with which the file rejects writes because it has held ones, or 0.  `v` may be NULL. */
static inline int held_writes_error(const struct vnode *v)
{
    return v != NULL && v->file != NULL ? v->file->hold.error : 0;
}

/* After a commit has failed with that errno: holds the file's batches if the mount is exported and the error may pass, and
 * otherwise calls commits_fail().  The vnode has a reference. */
void held_writes_hold_or_fail(struct mount *m, struct vnode *v, int error);
/* Like commits_await(), but if the file then has held or lost writes, it also finds out whether that can end now, and
 * waits for the outcome.  It replaces the operation's prepared call. */
void held_writes_settle(struct operation *op, operation_step *resume);
/* Does that in the background for some of the files. */
void held_writes_tick(struct mount *m);
/* Before this mount changes the attributes or the size of a file by a call of its own, so that held writes do not
 * revert that.  `a` has no UTIME_NOW.  The vnode has a reference. */
void held_writes_yield(struct mount *m, struct vnode *v, const struct mount_attributes *a);

#endif
