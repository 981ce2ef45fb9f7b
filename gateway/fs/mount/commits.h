/* The write buffer.  The writes to a file collect in a batch, which is then sealed and stored as one needle.  Batches are stored
 * side by side, and are committed in their order.  Private to this directory; the mount's loop.  Each vnode must have a reference.
 */
#ifndef DFS_GATEWAY_FS_MOUNT_COMMITS_H
#define DFS_GATEWAY_FS_MOUNT_COMMITS_H

#include "gateway/fs/mount/operation.h"

static inline bool vnode_is_dirty(const struct vnode *v)
{
    return v != NULL && v->file != NULL && !TAILQ_EMPTY(&v->file->batches);
}

/* Buffers a write.  An append ignores `offset`.  DFS_ENOMEM: a part of any other write may have been buffered. */
int commits_add_data(struct mount *m, struct vnode *v, uint64_t offset, struct bytes data, bool appends);
/* Has the next commit set these attributes, which contain no UTIME_NOW, and gives the file that ctime.  DFS_ENOMEM. */
int commits_add_attributes(struct mount *m, struct vnode *v, const struct mount_attributes *a, struct timespec changed);
/* Copies the buffered bytes of a range as dirty_copy() does, except appends, or only reports whether there are any if `to` is NULL.
 */
bool commits_copy(const struct vnode *v, uint64_t offset, uint32_t length, char *to, char *is_set);
/* The end of the last buffered byte that is no append, or 0. */
uint64_t commits_end(const struct vnode *v);
/* The sum of the buffered bytes from that offset on, in a file without appends. */
uint64_t commits_bytes_beyond(const struct vnode *v, uint64_t offset);
/* Converts attributes for a call. */
Fs__Attributes commits_encode_attributes(const struct mount_attributes *a);

/* Seals the file's open batch, if it has one. */
void commits_flush(struct mount *m, struct vnode *v);
/* The same only if it could otherwise be sealed for its age or size within the next write of MOUNT_IO_BYTES_MAX. */
void commits_make_room(struct mount *m, struct vnode *v);
/* After a write to the file: seals the batches that are too large for the mount's limit. */
void commits_seal_for_limit(struct mount *m, struct vnode *v);
/* Resumes the operation, possibly at once, when the batches that its vnode has now are committed, dropped or held. */
void commits_await(struct operation *op, operation_step *resume);
/* The same, but an outage ends the wait too. */
void commits_await_unless_stalled(struct operation *op, operation_step *resume);
/* Like commits_await() for any inode, to which the operation then refers if it has batches.  The operation has no vnode yet. */
void commits_await_inode(struct operation *op, uint64_t id, operation_step *resume);
/* Like commits_await() for the batches of all files, except the stalled ones that op->needs() does not. */
void commits_await_all(struct operation *op, operation_step *resume);
/* Whether another host may have moved the end of a file that has buffered appends.  Its size is then wrong until their commit. */
bool commits_misjudge_size(const struct vnode *v);
/* Resumes the operation, after that commit if there is need. */
void commits_await_size(struct operation *op, operation_step *resume);
/* The same, but the wait also ends if file_is_stalled(). */
void commits_await_size_unless_stalled(struct operation *op, operation_step *resume);
/* Seals the batches that are old. */
void commits_tick(struct mount *m);
/* Sends the file's next commit, if it can. */
void commits_advance(struct mount *m, struct vnode *v);
/* Drops the file's batches, and gives the error to its writable handles.  An export notes them as lost. */
void commits_fail(struct mount *m, struct vnode *v, int error);
/* The same if a commit that the mount has buffered fails late, also for a file without batches. */
void commits_fail_buffered(struct mount *m, struct vnode *v, int error);
/* After a conflict of a buffered change on which the file's present batches rely.  They go to that conflict copy, or for 0 to a new
 * one.  The mount's period must have ended, and its backlog must still have that change. */
void commits_divert(struct mount *m, struct vnode *v, uint64_t copy);
/* Only drops them, after all operations were freed. */
void commits_drop(struct mount *m, struct vnode *v);
/* The errno for an fsync() whose commits have ended.  As in Linux, a failure reaches each handle that was open then, and a later
 * one if no fsync() has reported it yet.  On an export it reaches all, for as long as the writes are missing. */
int commits_take_error(const struct mount *m, struct mount_handle *h);

#endif
