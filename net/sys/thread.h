/* Threads that leave signals to the main loop's signalfd. */
#ifndef DFS_NET_SYS_THREAD_H
#define DFS_NET_SYS_THREAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* Starts a thread with all signals blocked except synchronous ones such as SIGSEGV.  If those were blocked, the process would
 * die before a debugger or sanitizer could report the location.  DFS_ENOTHREAD. */
int thread_start(pthread_t *out, void *(*main)(void *arg), void *arg);
/* Gives the calling thread a small share of a contended core, and stops it from preempting others on wakeup.  It still makes
 * progress, so it may take locks that others need.  If the system denies this, nothing changes. */
void thread_lower_priority(void);
/* Sets whether the calling thread preempts others on wakeup.  Its CPU share stays the same.  No effect on a low-priority thread. */
void thread_set_preemptive(bool on);

/* The time `ms` from now, for thread_wait(). */
struct timespec thread_deadline(uint64_t ms);
/* pthread_cond_wait() with a deadline that changes of the wall clock do not affect.  DFS_ETIMEOUT. */
int thread_wait(pthread_cond_t *cond, pthread_mutex_t *lock, const struct timespec *deadline);

#endif
