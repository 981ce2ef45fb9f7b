/* The owners of this mount that have locks, and the fence around those that have lost them.  Private to this directory; the mount's
 * loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_LOCK_OWNERS_H
#define DFS_GATEWAY_FS_MOUNT_LOCK_OWNERS_H

#include "gateway/fs/mount/state.h"

/* An owner on one file.  Only the holder knows its ranges. */
struct lock_owner {
    struct mount_lock bound;     /* covers every range that it has locked, and has the strongest of their types */
    struct mount_handle *handle; /* referenced; the last through which it has locked */
    uint64_t client;             /* to which its last lock was granted */
    uint32_t thread, session;    /* that have asked for that lock; 0: unknown */
    bool is_leaving;             /* its writes are committed, and the release of all its locks is under way */
    bool is_lost;                /* the holder has dropped its locks, and the application has not released them yet */
    LIST_ENTRY(lock_owner) link, lost_link;
};

/* Returns the owner of that lock, or NULL if it has none on the file. */
struct lock_owner *lock_owner_find(const struct vnode *v, const struct mount_lock *lock);
/* Records a lock that was granted.  It takes `o`, which is uninitialized memory from malloc(). */
void lock_owner_add(struct mount *m, struct lock_owner *o, struct mount_handle *h, const struct mount_lock *lock, uint32_t thread);
/* Frees it.  NULL is allowed. */
void lock_owner_remove(struct mount *m, struct lock_owner *o);

/* Whether a write of this mount may rely on a lock that is not known to be lost. */
bool lock_owners_hold_any(const struct mount *m);
/* Notes that the holder has dropped the file's locks, and fences the handles through which they were taken. */
void lock_owners_lose(struct mount *m, struct vnode *v);
/* Whether the thread may belong to a job that still believes it has a lost lock, and so must change nothing. */
bool lock_owners_fence(const struct mount *m, uint32_t thread);

#endif
