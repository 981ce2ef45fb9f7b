/* Holds a read or a write to the limit of its subvolume.  A task with a ticket is sent away to wait at its mount.  One of release
 * 0.6.0 or earlier would come back at once, so it waits here, but without its data, and is then sent again.  The holder's loop. */
#ifndef DFS_GATEWAY_FS_RELAY_TASK_LIMIT_H
#define DFS_GATEWAY_FS_RELAY_TASK_LIMIT_H

#include "gateway/fs/base/reservations.h"
#include "gateway/map/partitions/partitions.h"

/* The owner zeroes it, and sets the first fields. */
struct task_limit {
    struct loop *loop;
    struct reservations *reservations;
    struct partition_task *task;
    struct limited_transfer transfer; /* task_limit_await() chooses its id */
    /* Ends the wait of a task without a ticket.  With DFS_ESTALE its request may be gone, and it must end with that code. */
    void (*done)(struct task_limit *l, int rc);

    /* private */
    uint64_t fingerprint, keep_until_ms;
    bool must_return;
    struct loop_timer timer;
};

/* An id by which a request is recognized when it is sent again with that key. */
uint64_t task_fingerprint(uint64_t key, struct bytes request);
/* For a task without a ticket.  Returns true if it may run now; otherwise done() follows.  The caller charges one that runs. */
bool task_limit_await(struct task_limit *l, uint64_t key);
/* Ends a wait without done().  A zeroed one is allowed. */
void task_limit_cancel(struct task_limit *l);

#endif
