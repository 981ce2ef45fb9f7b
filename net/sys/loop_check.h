/* Checks the rule that the state of a loop is used by no other loop.  Any thread. */
#ifndef DFS_NET_SYS_LOOP_CHECK_H
#define DFS_NET_SYS_LOOP_CHECK_H

#include "needle/check.h"
#include "net/sys/loop.h"

/* A thread without a loop passes, because the one that stops a server runs the last messages of its loops (loop_run_posted()). */
#define CHECK_NO_OTHER_LOOP(loop) CHECK(loop_current() == NULL || loop_is_current(loop))

#endif
