/* A loop in virtual time, for tests that have one thread and no sockets.  It replaces the clocks and epoll_wait() for the whole
 * program, libevent included, so a seed fixes the order of all events whatever the speed of the machine, and no test sleeps. */
#ifndef DFS_TESTS_UNIT_JOURNAL_VIRTUAL_TIME_H
#define DFS_TESTS_UNIT_JOURNAL_VIRTUAL_TIME_H

#include "tests/unit/bench/unit.h"

#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/loop.h"
#include "net/sys/rand.h"

#define PATIENCE_S       300u
#define LOOP_STEP_NS     10000u
#define CLOCK_READING_NS 1000u /* so that work which is limited by time is interrupted */
#define FIRST_UNIX_S     UINT64_C(1800000000)

static struct loop *loop;
static struct loop_timer poll_timer;
static uint64_t virtual_ns = 1000 * NS_PER_S;
static uint64_t skipped_ms; /* as if the machine had been suspended: the program's clocks advance, and its timers do not */

int clock_gettime(clockid_t clock, struct timespec *out)
{
    if (clock == CLOCK_THREAD_CPUTIME_ID || clock == CLOCK_PROCESS_CPUTIME_ID)
        return (int)syscall(SYS_clock_gettime, clock, out);

    uint64_t ns = virtual_ns += CLOCK_READING_NS;
    if (clock == CLOCK_BOOTTIME || clock == CLOCK_REALTIME)
        ns += skipped_ms * NS_PER_MS + (clock == CLOCK_REALTIME ? FIRST_UNIX_S * NS_PER_S : 0);
    *out = (struct timespec){(time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S)};
    return 0;
}

int epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms)
{
    int count = epoll_pwait(fd, events, max, 0, NULL);

    virtual_ns += count == 0 && timeout_ms > 0 ? (uint64_t)timeout_ms * NS_PER_MS : LOOP_STEP_NS;
    return count;
}

static inline void stop_loop(void *arg)
{
    loop_stop(arg);
}

static inline void virtual_loop_new(void)
{
    CHECK(rand_init() == 0 && loop_new("test", &loop) == 0);
    rand_seed_for_tests(1);
    loop_timer_init(&poll_timer, loop, stop_loop, loop);
}

static inline void virtual_loop_free(void)
{
    loop_timer_release(&poll_timer);
    loop_free(loop);
}

/* With 0, the loop takes one step. */
static inline void run_loop_for(uint64_t ms)
{
    loop_timer_set(&poll_timer, ms);
    loop_run(loop);
}

#define REPEAT_UNTIL(condition, step)                                                                                              \
    for (uint64_t start_ = virtual_ns; !(condition); step)                                                                         \
        if (virtual_ns - start_ > PATIENCE_S * NS_PER_S)                                                                           \
    fail_msg("timed out waiting for %s", #condition)

#endif
