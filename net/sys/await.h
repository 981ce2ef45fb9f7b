/* Waits for an operation of a loop in straight code.  On a fiber, the wait returns to the loop.  Elsewhere, as in a command, it
 * runs the loop, which must not be running.  So each operation needs one waiting form, such as root_read_await(), and a procedure
 * that is made of those serves daemons and commands alike.
 *
 * On a cancelled fiber every wait fails with DFS_ECANCELLED, and the procedure returns by its ordinary paths.  Other callbacks run
 * during a wait, so look up again whatever they may have freed.  The loop's thread. */
#ifndef DFS_NET_SYS_AWAIT_H
#define DFS_NET_SYS_AWAIT_H

#include "needle/err.h"
#include "net/sys/fiber.h"

/* The outcome of any operation.  Zero it before the start, and call sync_finish() in the callback. */
struct sync_wait {
    bool is_done;
    int rc;

    /* private: what sync_finish() wakes or stops during a wait */
    struct fiber *fiber;
    struct loop *loop;
};

/* May also be called before the wait, as by an operation that completes within its start. */
void sync_finish(struct sync_wait *w, int rc);

/* Returns the result of the operation, or at once start_rc if that is not 0.  After DFS_ECANCELLED the caller must cancel it. */
int await_result(struct loop *loop, struct sync_wait *w, int start_rc);
/* The same, but a cancelled fiber does not evaluate `start`, so it begins nothing. */
#define AWAIT(loop, w, start) (fiber_is_cancelled() ? DFS_ECANCELLED : await_result(loop, w, start))
/* Waits for at most `ms`, which may be FIBER_FOREVER.  Returns false if the operation is still running. */
bool await_for(struct loop *loop, struct sync_wait *w, uint64_t ms);
/* Waits for at least that long, and lets the loop take a step also with 0.  Returns 0 or DFS_ECANCELLED. */
int await_sleep(struct loop *loop, uint64_t ms);

#endif
