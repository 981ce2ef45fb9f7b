/* The changes that a mount has confirmed and not committed yet, in their order.  One Batch at a time carries the oldest.  Private
 * to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_BACKLOG_H
#define DFS_GATEWAY_FS_MOUNT_BACKLOG_H

#include "gateway/fs/mount/needle_write.h"
#include "gateway/fs/mount/operation.h"

/* For a zeroed mount that has its loop. */
void backlog_init(struct mount *m);
/* Drops the changes silently, after all operations have ended. */
void backlog_release(struct mount *m);

/* What a call counts for toward period.max_bytes, or UINT64_MAX if it is too large to be buffered. */
uint64_t backlog_cost(const struct mount *m, const Fs__Call *call);
/* Whether a further change with that cost stays within the limits. */
bool backlog_has_room(const struct mount *m, uint64_t cost);
/* Resumes the operation when the next Batch has ended.  The backlog is not empty. */
void backlog_await_room(struct operation *op, operation_step *resume);
/* Appends a copy of the call, which gets the number backlog.last.  If it is a Commit with a needle, the caller must then move that
 * needle's write to *needle; otherwise that is NULL.  DFS_ENOMEM. */
int backlog_add(struct mount *m, const Fs__Call *call, struct needle_write **needle);

/* Resumes the operation, possibly at once, when the changes that are buffered now are committed or dropped. */
void backlog_await(struct operation *op, operation_step *resume);
/* The errno of a late failure that no fsync() has reported yet, or 0. */
int backlog_take_error(struct mount *m);

#endif
