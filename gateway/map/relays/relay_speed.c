/* Compares the better of one relay's last two tasks with the worse of another's, so that one outlier changes nothing. */
#include "gateway/map/relays/relay_speed.h"

#include "needle/bytes.h"
#include "needle/check.h"

#define MIB          (1u << 20)
#define LARGE_BYTES  (256u << 10) /* the time of a smaller task is mostly latency */
#define QUICK_MS     100u         /* for a MiB; such a relay is never slow */
#define SLOW_FACTOR  4u
#define AVOID_FACTOR 10u /* times the duration of its last task, so that trying it again costs little */
#define AVOID_MS_MAX 60000u

void relay_speed_note(struct relay_speed *s, uint32_t bytes, uint64_t outstanding_bytes, uint64_t began_ms, uint64_t now_ms)
{
    if (bytes < LARGE_BYTES)
        return;
    uint64_t ms_per_mib = (now_ms - began_ms) * MIB / max_u64(outstanding_bytes, MIB);

    s->ms_per_mib[1] = s->ms_per_mib[0];
    s->ms_per_mib[0] = max_u64(ms_per_mib, 1);
    s->until_ms = now_ms + min_u64(AVOID_FACTOR * (now_ms - began_ms), AVOID_MS_MAX);
}

uint64_t relay_speed_bound_ms(const struct relay_speed *s)
{
    if (s->ms_per_mib[1] == 0)
        return UINT64_MAX;
    return max_u64(s->ms_per_mib[0], s->ms_per_mib[1]);
}

bool relay_speed_is_slow(const struct relay_speed *s, uint64_t other_bound_ms, uint64_t now_ms)
{
    uint64_t best_ms = min_u64(s->ms_per_mib[0], s->ms_per_mib[1]);

    return now_ms < s->until_ms && best_ms > QUICK_MS && best_ms / SLOW_FACTOR > other_bound_ms;
}
