/* Threads that leave signals to the main loop's signalfd. */
#ifndef DFS_NET_SYS_THREAD_H
#define DFS_NET_SYS_THREAD_H

#include <pthread.h>
#include <stdint.h>

/* Starts a thread with all signals blocked except synchronous ones such as SIGSEGV.  If those were blocked, the process would
 * die before a debugger or sanitizer could report the location.  DFS_ENOTHREAD. */
int thread_start(pthread_t *out, void *(*main)(void *arg), void *arg);
/* Gives the calling thread a small share of a contended core, and stops it from preempting others on wakeup.  It still makes
 * progress, so it may take locks that others need.  If the system denies this, nothing changes. */
void thread_lower_priority(void);

/* What a thread does when it wakes while all cores are in use. */
enum thread_wakeup {
    WAKEUP_USUAL,   /* the kernel decides */
    WAKEUP_FIRST,   /* it preempts the running thread */
    WAKEUP_IN_TURN, /* it waits until that thread sleeps or has used its time slice */
};

/* Sets that for the calling thread, whose CPU share stays the same.  It has no effect on a thread of low priority, or if the
 * operator has chosen a scheduling policy.  thread_start() returns its caller to WAKEUP_USUAL, which the new thread inherits. */
void thread_set_wakeup(enum thread_wakeup wanted);
/* The total time for which the calling thread has waited for a CPU, or 0 if the kernel does not tell. */
uint64_t thread_waited_ns(void);

/* The time `ms` from now, for thread_wait(). */
struct timespec thread_deadline(uint64_t ms);
/* pthread_cond_wait() with a deadline that changes of the wall clock do not affect.  DFS_ETIMEOUT. */
int thread_wait(pthread_cond_t *cond, pthread_mutex_t *lock, const struct timespec *deadline);

#endif
