/* The one place that asks the kernel for the time; tests put their own table here. */
#include "net/sys/clock.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "needle/check.h"
#include "net/sys/system_clock.h"

static uint64_t read_clock_ns(clockid_t id)
{
    struct timespec ts;
    CHECK(clock_gettime(id, &ts) == 0);
    return (uint64_t)ts.tv_sec * NS_PER_S + (uint64_t)ts.tv_nsec;
}

static void real_sleep_ms(uint64_t ms)
{
    struct timespec left = {.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000 * NS_PER_MS)};
    while (nanosleep(&left, &left) == -1 && errno == EINTR)
        ;
}

/* Members that are NULL mean the real clock, so that the usual case costs one predicted branch and no indirect call. */
static struct clock_ops ops;

uint64_t clock_system_ns(void)
{
    return __builtin_expect(ops.wall_ns == NULL, 1) ? read_clock_ns(CLOCK_REALTIME) : ops.wall_ns(ops.arg);
}

uint64_t clock_system_s(void)
{
    return clock_system_ns() / NS_PER_S;
}

/* Unix time minus monotonic time, modulo 2^64; 0 = none. */
static _Atomic uint64_t anchor_offset_ns;

void clock_set_anchor(uint64_t time_ns, uint64_t mono_ns)
{
    atomic_store_explicit(&anchor_offset_ns, time_ns - mono_ns, memory_order_relaxed);
}

uint64_t clock_anchored_ns(uint64_t system_ns)
{
    uint64_t offset_ns = atomic_load_explicit(&anchor_offset_ns, memory_order_relaxed);

    if (offset_ns == 0)
        return system_ns;
    uint64_t anchored_ns = clock_mono_ns() + offset_ns;

    return clocks_agree(system_ns, anchored_ns) ? system_ns : anchored_ns;
}

uint64_t clock_wall_ns(void)
{
    return clock_anchored_ns(clock_system_ns());
}

uint64_t clock_wall_s(void)
{
    return clock_wall_ns() / NS_PER_S;
}

uint64_t clock_mono_ns(void)
{
    return __builtin_expect(ops.mono_ns == NULL, 1) ? read_clock_ns(CLOCK_BOOTTIME) : ops.mono_ns(ops.arg);
}

uint64_t clock_mono_ms(void)
{
    return clock_mono_ns() / NS_PER_MS;
}

uint64_t clock_thread_cpu_ns(void)
{
    return read_clock_ns(CLOCK_THREAD_CPUTIME_ID);
}

void clock_sleep_ms(uint64_t ms)
{
    if (ops.sleep_ms != NULL)
        ops.sleep_ms(ops.arg, ms);
    else
        real_sleep_ms(ms);
}

static uint64_t timer_factor = 1;

__attribute__((constructor)) static void read_timer_factor(void)
{
    const char *text = getenv("DFS_TEST_TIMER_FACTOR");
    unsigned long factor = text != NULL ? strtoul(text, NULL, 10) : 1;

    if (factor >= 1 && factor <= 100)
        timer_factor = factor;
}

uint64_t clock_interval_ms(uint64_t ms)
{
    return ms / timer_factor;
}

void clock_set_ops(const struct clock_ops *replacement)
{
    ops = replacement != NULL ? *replacement : (struct clock_ops){0};
}
