/* A fiber is a function with its own stack that runs on a loop's thread.  It can wait for the loop's operations (await.h), so a
 * daemon can run the same straight code as a command.  Only a wait lets anything else run on that loop.
 *
 * Fibers are for the control plane.  Each costs a mapping and each switch two system calls, so none is on the path of a client's
 * read or write, in a journal's appends, or in Raft.  The loop's thread, unless stated otherwise. */
#ifndef DFS_NET_SYS_FIBER_H
#define DFS_NET_SYS_FIBER_H

#include "net/sys/loop.h"

#define FIBER_STACK_BYTES (1u << 20) /* only the pages that are used take memory */
#define FIBER_FOREVER     UINT64_MAX

/* The caller owns it, zeroes it, sets the functions, and keeps it until run() has returned. */
struct fiber {
    void (*run)(struct fiber *f);
    /* NULL, or called on the loop's own stack after run(), unless the fiber was cancelled.  It may free or restart the fiber. */
    void (*done)(struct fiber *f);

    /* private */
    struct fiber_stack *stack;
};

/* It begins in the loop's next step.  Also allowed on another thread before the loop runs.  DFS_ENOMEM. */
int fiber_start(struct loop *loop, struct fiber *f);
/* Makes the present wait and every later one fail with DFS_ECANCELLED, and returns when run() has returned.  A fiber that has not
 * begun never runs.  Does nothing if the fiber is not running.  Also allowed on another thread after the loop has ended, but not on
 * the fiber itself. */
void fiber_cancel(struct fiber *f);
bool fiber_is_running(const struct fiber *f);

/* The fiber that runs the caller, or NULL. */
struct fiber *fiber_current(void);
/* Whether the caller runs on a fiber that was cancelled. */
bool fiber_is_cancelled(void);

/* Returns to the loop until fiber_wake(), the cancellation, or the end of that time.  Only on a fiber. */
void fiber_suspend(uint64_t ms);
/* Lets a suspended fiber continue in a later step of the loop, never inside this call. */
void fiber_wake(struct fiber *f);

#endif
