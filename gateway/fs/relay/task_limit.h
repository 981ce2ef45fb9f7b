/* Delays a read or a write until the limit of its subvolume allows it.  The holder's loop. */
#ifndef DFS_GATEWAY_FS_RELAY_TASK_LIMIT_H
#define DFS_GATEWAY_FS_RELAY_TASK_LIMIT_H

#include "gateway/throttles.h"
#include "net/sys/loop.h"

struct task_limits {
    struct loop *loop;
    struct throttles *throttles;
    uint64_t held_bytes; /* by the tasks that wait */
};

struct task_limit {
    struct throttle_claim claim;
    uint64_t held_bytes; /* of the peer port's memory */
    void (*passed)(struct task_limit *l);

    /* private */
    struct task_limits *all;
    struct loop_timer timer;
};

/* 0: the task may run now.  DFS_EAGAIN: passed() follows.  DFS_ESTALE: the waiting tasks would take the memory of other
 * subvolumes, so the mount must send this one again. */
int task_limit_await(struct task_limits *all, struct task_limit *l);
/* Ends a wait without passed().  A zeroed one is allowed. */
void task_limit_cancel(struct task_limit *l);

#endif
