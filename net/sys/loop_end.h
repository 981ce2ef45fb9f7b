/* Lets state that belongs to the thread of a loop end with that loop. */
#ifndef DFS_NET_SYS_LOOP_END_H
#define DFS_NET_SYS_LOOP_END_H

/* Calls fn once on this thread, when its loop has stopped and has run its last messages.  A thread has one such function. */
void loop_at_end(void (*fn)(void));

#endif
