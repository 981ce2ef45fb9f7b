/* Every look at a clock, replaceable in tests.  Nothing else in the project calls clock_gettime, time or gettimeofday.
 * Any thread. */
#ifndef DFS_NET_SYS_CLOCK_H
#define DFS_NET_SYS_CLOCK_H

#include <stdint.h>

#define NS_PER_MS UINT64_C(1000000)
#define NS_PER_S UINT64_C(1000000000)

struct clock_ops {
    uint64_t (*wall_ns)(void *arg);
    uint64_t (*mono_ns)(void *arg);
    void (*sleep_ms)(void *arg, uint64_t ms);
    void *arg;
};

/* Unix time. */
uint64_t clock_wall_ns(void);
uint64_t clock_wall_s(void);

/* CLOCK_BOOTTIME: never goes back, and counts the time in which the machine is suspended, so a lease ends on time.  The zero point
 * means nothing.  A kernel timer that is set to one of these values must use the same clock. */
uint64_t clock_mono_ns(void);
uint64_t clock_mono_ms(void);

/* CPU time of the calling thread, never replaced; costs a system call. */
uint64_t clock_thread_cpu_ns(void);

/* Blocks the calling thread.  Never on a loop thread. */
void clock_sleep_ms(uint64_t ms);

/* Returns the interval `ms` of some periodic background work.  Tests may set DFS_TEST_TIMER_FACTOR, from 1 to 100, to divide it.
 * Never use it for a deadline or a lease: a shorter one would expire on a slow machine. */
uint64_t clock_interval_ms(uint64_t ms);

/* Replace the clock (tests only, before any thread starts); NULL puts the real one back. */
void clock_set_ops(const struct clock_ops *ops);

#endif
