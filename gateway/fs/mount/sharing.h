/* Keeps the mounts coherent that have the same file open for writing ("Shared files" in ../LEASES.md).  Private to this directory;
 * the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_SHARING_H
#define DFS_GATEWAY_FS_MOUNT_SHARING_H

#include "gateway/fs/mount/operation.h"

/* Call these when a handle with `overwrites` begins and ends. */
void sharing_add_handle(struct mount *m, struct open_file *f);
void sharing_remove_handle(struct open_file *f);
/* Sets the call's `written_inodes`, which the caller frees.  If memory has run out, it lists none. */
void sharing_list_files(const struct mount *m, Fs__Call *call);

/* For an open whose handle has `overwrites`: resumes the operation when no other mount buffers writes to its file.  The file's
 * has_other_writers is then up to date. */
void sharing_await_writers(struct operation *op, operation_step *resume);
/* Resumes the operation, possibly at once, when the other writers of its vnode, which may be NULL, see all that is committed.  With
 * `holds_pages`, an invalidation of the file may have to wait for the end of the operation. */
void sharing_publish(struct operation *op, bool holds_pages, operation_step *resume);
/* Answers a notice with `written_inode`, in the background. */
void sharing_take_notice(struct mount *m, const Fs__LeaseNotice *notice);

#endif
