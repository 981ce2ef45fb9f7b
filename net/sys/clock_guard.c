/* Detects jumps of the wall clock by comparing it with the monotonic one. */
#include "net/sys/clock_guard.h"

#include "net/sys/clock.h"

void clock_guard_set(struct clock_guard *g, uint64_t time_ns)
{
    atomic_store(&g->offset_ns, time_ns - clock_mono_ns());
    atomic_store(&g->jumped_ns, 0);
}

static uint64_t without_jump(const struct clock_guard *g, uint64_t span_ns, uint64_t wall_ns)
{
    uint64_t offset_ns = atomic_load(&g->offset_ns), steady_ns = clock_mono_ns() + offset_ns;

    return offset_ns != 0 && wall_ns > steady_ns && wall_ns - steady_ns > clock_guard_jump_ns(span_ns) ? steady_ns : wall_ns;
}

uint64_t clock_guard_time_ns(const struct clock_guard *g, uint64_t span_ns)
{
    return without_jump(g, span_ns, clock_wall_ns());
}

bool clock_guard_follow(struct clock_guard *g, uint64_t span_ns)
{
    uint64_t wall_ns = clock_wall_ns(), jumped_ns = atomic_load(&g->jumped_ns);

    if (without_jump(g, span_ns, wall_ns) == wall_ns || (jumped_ns != 0 && clock_mono_ns() - jumped_ns >= span_ns)) {
        clock_guard_set(g, wall_ns);
        return false;
    }
    return jumped_ns == 0 && atomic_compare_exchange_strong(&g->jumped_ns, &jumped_ns, clock_mono_ns());
}
