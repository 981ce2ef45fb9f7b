/* A guest loop runs on the thread and the event base of another loop, its host.  It has its own mailbox, index, hooks and scratch
 * memory.  So the owners of the two loops can share a thread, and each can still clean up without meeting the other's messages.
 *
 * A guest runs whenever its host does, and is neither started nor stopped.  loop_is_current() is true for both, and loop_current()
 * returns the host.  The host is freed first.  Its guest is then like any loop that has ended. */
#ifndef DFS_NET_SYS_LOOP_GUEST_H
#define DFS_NET_SYS_LOOP_GUEST_H

#include "net/sys/loop.h"

/* Creates the only guest of the calling thread's loop. */
int loop_new_guest(struct loop **out);
/* The guest of the calling thread's loop if it has one, and otherwise loop_current(). */
struct loop *loop_current_or_guest(void);

#endif
