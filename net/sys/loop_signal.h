/* Lets any thread have a function called on a loop.  Several raises may result in one call, which begins after the last of them. */
#ifndef DFS_NET_SYS_LOOP_SIGNAL_H
#define DFS_NET_SYS_LOOP_SIGNAL_H

#include "net/sys/loop.h"

/* Its owner embeds it.  All members are private. */
struct loop_signal {
    struct loop_msg msg;
    struct loop *loop;
    void (*fn)(void *arg);
    void *arg;
    bool is_posted;
};

/* Once before its first use. */
void loop_signal_init(struct loop_signal *s, struct loop *loop, void (*fn)(void *arg), void *arg);
/* Any thread; never blocks, and never calls fn() itself. */
void loop_signal_raise(struct loop_signal *s);
/* After the loop has ended.  fn() is not called any more, but the loop's other messages may run.  Allowed for a zeroed signal. */
void loop_signal_release(struct loop_signal *s);

#endif
