#include "net/sys/polling.h"

#include "needle/bytes.h"
#include "net/sys/cgroup.h"
#include "net/sys/clock.h"
#include "net/sys/thread.h"

#define STREAK_MIN      8u
#define DOUBLINGS_MAX   7u
#define MISSES_MAX      4u /* the first polls are slow, until the scheduler has moved the other threads away */
#define WINDOW_NS       (250 * NS_PER_MS)
#define WAITING_PERCENT 25u
#define MILLICPUS_MIN   2000u /* the client needs a CPU too */

/* Returns whether the thread has seldom waited for a CPU since it was last measured, and the process may use a second one. */
static bool has_spare_cpu(struct polling *p)
{
    uint64_t now_ns = clock_mono_ns();

    if (now_ns < p->measured_ns + WINDOW_NS)
        return p->has_spare_cpu;
    uint64_t waited_ns = thread_waited_ns();

    p->has_spare_cpu = waited_ns - p->waited_ns < (now_ns - p->measured_ns) / 100 * WAITING_PERCENT &&
                       cgroup_usable_millicpus("") >= MILLICPUS_MIN;
    p->measured_ns = now_ns;
    p->waited_ns = waited_ns;
    return p->has_spare_cpu;
}

bool polling_is_due(struct polling *p, bool continues)
{
    p->streak = continues ? (uint32_t)min_u64(p->streak + 1, STREAK_MIN << DOUBLINGS_MAX) : 0;
    return p->streak >= STREAK_MIN << p->doublings && has_spare_cpu(p);
}

void polling_has_ended(struct polling *p, bool has_found_request)
{
    if (has_found_request) {
        p->misses -= p->misses > 0;
        p->doublings -= p->doublings > 0;
    } else if (++p->misses == MISSES_MAX) {
        p->misses = p->streak = 0;
        p->doublings += p->doublings < DOUBLINGS_MAX;
    }
}
