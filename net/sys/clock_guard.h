/* A wall clock for deciding what has expired, so that a clock that jumps ahead does not delete data early.  A jump of more than a
 * quarter of `span_ns`, the time for which data is kept, is trusted only after it has lasted for that span.  By then all older data
 * has expired anyway.  Any thread. */
#ifndef DFS_NET_SYS_CLOCK_GUARD_H
#define DFS_NET_SYS_CLOCK_GUARD_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* A zeroed guard trusts the wall clock until its time is set. */
struct clock_guard {
    _Atomic uint64_t offset_ns; /* trusted time minus monotonic time; 0 = not set */
    _Atomic uint64_t jumped_ns; /* monotonic time of the jump; 0 = the wall clock is trusted */
};

/* The largest jump that is trusted at once. */
static inline uint64_t clock_guard_jump_ns(uint64_t span_ns)
{
    return span_ns / 4;
}

/* Sets the trusted time. */
void clock_guard_set(struct clock_guard *g, uint64_t time_ns);
/* Returns the wall clock, minus a jump that is not trusted yet. */
uint64_t clock_guard_time_ns(const struct clock_guard *g, uint64_t span_ns);
/* Call this often compared with the span.  Returns whether it has just detected a jump. */
bool clock_guard_follow(struct clock_guard *g, uint64_t span_ns);

#endif
