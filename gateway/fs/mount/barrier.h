/* The write barrier before a lock is released.  A lock may protect any file, and the work of several processes, so the
 * barrier covers the whole mount, except what other jobs have written to a stalled collection.  Private to this
 * directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_BARRIER_H
#define DFS_GATEWAY_FS_MOUNT_BARRIER_H

#include "gateway/fs/mount/operation.h"

/* It is the first member of a struct with the state of an operation on a handle. */
struct barrier {
    struct operation op;

    /* private */
    operation_step *resume;
    uint32_t thread, owner_session;
    struct mapping_search *search;
};

/* Resumes the operation, possibly at once, when these are committed or have failed: the pages that the thread's
 * process has changed through mappings, the changes whose callers were killed, and the writes that are buffered.
 * Meanwhile op.vnode may be another.  owner_session has asked for the lock; 0: unknown. */
void barrier_await(struct barrier *b, uint32_t thread, uint32_t owner_session, operation_step *resume);
/* Call it when the operation is freed. */
void barrier_release(struct barrier *b);

#endif
