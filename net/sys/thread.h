/* Threads that leave signals to the main loop's signalfd. */
#ifndef DFS_NET_SYS_THREAD_H
#define DFS_NET_SYS_THREAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* Starts a thread with all signals blocked except those of a fault of its own (SIGSEGV and the like): if these were blocked, the
 * process would end before the handler of a debugger or a sanitizer can say where it was.  DFS_ENOTHREAD. */
int thread_start(pthread_t *out, void *(*main)(void *arg), void *arg);
/* From now on the calling thread has a small share of a core that others want, and interrupts nobody when it wakes up.  It still
 * gets on, so it may take locks that they need.  Where the system refuses, nothing changes. */
void thread_lower_priority(void);
/* Whether the calling thread interrupts others when it wakes up; its share stays.  Nothing for one that gives way. */
void thread_set_preemptive(bool on);

/* The moment so many ms from now, for thread_wait(). */
struct timespec thread_deadline(uint64_t ms);
/* pthread_cond_wait() until that moment at most, whatever happens to the wall clock.  DFS_ETIMEOUT. */
int thread_wait(pthread_cond_t *cond, pthread_mutex_t *lock, const struct timespec *deadline);

#endif
