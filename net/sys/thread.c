#include "net/sys/thread.h"

#include <sched.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/cgroup.h"

#define LOW_PRIORITY_NICE     10 /* a tenth of a core that one other thread competes for */
/* Since Linux 6.12, a waking thread preempts one with a longer time slice than its own, which is at most 3 ms.  Otherwise it may
 * wait for the end of that slice. */
#define LOW_PRIORITY_SLICE_NS 4000000u
#define PREEMPTIVE_SLICE_NS   100000u /* the kernel's minimum */

static thread_local enum thread_wakeup wakeup;
static thread_local bool has_other_policy; /* saves asking the kernel again */

int thread_start(pthread_t *out, void *(*main)(void *arg), void *arg)
{
    static const int own_faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGSYS};
    sigset_t blocked, before;
    sigfillset(&blocked);
    for (size_t i = 0; i < ARRAY_LEN(own_faults); i++)
        sigdelset(&blocked, own_faults[i]);
    thread_set_wakeup(WAKEUP_USUAL);
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    int err = pthread_create(out, NULL, main, arg);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return err == 0 ? 0 : DFS_ENOTHREAD;
}

/* Applies to the calling thread.  slice_ns 0: the default. */
static void schedule_as(uint32_t policy, uint64_t slice_ns)
{
    /* The kernel's struct sched_attr, which older C libraries lack. */
    struct {
        uint32_t size, policy;
        uint64_t flags;
        int32_t nice;
        uint32_t priority;
        uint64_t runtime_ns, deadline_ns, period_ns;
    } attr = {.size = sizeof attr, .policy = policy, .runtime_ns = slice_ns};

    attr.nice = getpriority(PRIO_PROCESS, 0); /* on Linux, per thread */
    (void)syscall(SYS_sched_setattr, 0, &attr, 0);
}

void thread_lower_priority(void)
{
    schedule_as(SCHED_BATCH, LOW_PRIORITY_SLICE_NS);
    (void)setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + LOW_PRIORITY_NICE);
}

void thread_set_wakeup(enum thread_wakeup wanted)
{
    if (wanted == wakeup || has_other_policy)
        return;
    has_other_policy = wakeup == WAKEUP_USUAL && sched_getscheduler(0) != SCHED_OTHER;
    if (has_other_policy)
        return;
    schedule_as(wanted == WAKEUP_IN_TURN ? SCHED_BATCH : SCHED_OTHER, wanted == WAKEUP_FIRST ? PREEMPTIVE_SLICE_NS : 0);
    wakeup = wanted;
}

uint64_t thread_waited_ns(void)
{
    return kernel_file_number("/proc/thread-self", "schedstat", " ", 0); /* its second number */
}

struct timespec thread_deadline(uint64_t ms)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    uint64_t ns = (uint64_t)now.tv_nsec + ms % 1000 * 1000000;
    return (struct timespec){.tv_sec = now.tv_sec + (time_t)(ms / 1000 + ns / 1000000000), .tv_nsec = (long)(ns % 1000000000)};
}

int thread_wait(pthread_cond_t *cond, pthread_mutex_t *lock, const struct timespec *deadline)
{
    return pthread_cond_clockwait(cond, lock, CLOCK_MONOTONIC, deadline) == 0 ? 0 : DFS_ETIMEOUT;
}
