/* The requests that wait for locks, in the order in which they began to wait.  The queue is in memory and only decides whose turn
 * it is; mutual exclusion rests on the rows.  Times are those of clock_mono_ms().  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_STORE_LOCK_QUEUE_H
#define DFS_GATEWAY_FS_STORE_LOCK_QUEUE_H

#include <stdint.h>

#include "net/pb/fs.pb-c.h"

#define FS_WAITERS_MAX      4096u /* further ones come after all of these, in any order */
#define FS_WAITER_SILENT_MS 1000u /* it is then dropped, and gets its place back with its next call */

struct fs_waiter {
    uint64_t client, id, inode;
    Fs__Lock lock;
    int64_t began_ms; /* negative if that was before this host has booted */
    uint64_t heard_ms;
    uint64_t blocked_ms; /* when a lock that is held, or about to be granted, was last in its way */
    bool yields;         /* to an earlier waiter that is blocked, as of its last call */
};

/* Zero it. */
struct fs_lock_queue {
    struct fs_waiter *waiters;
    uint32_t count, cap;
};

/* Drops the waiters that have fallen silent. */
void fs_lock_queue_expire(struct fs_lock_queue *q);
/* Notes that a waiter was heard, and adds it if it is new.  The result is valid until the queue changes.  NULL: there is no room.
 */
struct fs_waiter *fs_lock_queue_enter(struct fs_lock_queue *q, uint64_t client, const Fs__Waiter *waiter, uint64_t inode,
                                      const Fs__Lock *lock);
/* Does nothing if there is no such waiter. */
void fs_lock_queue_leave(struct fs_lock_queue *q, uint64_t client, uint64_t id);
/* Leaves it empty. */
void fs_lock_queue_release(struct fs_lock_queue *q);

#endif
