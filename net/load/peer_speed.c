/* Keeps the times of a peer's latest requests, and compares times by a rule. */
#include "net/load/peer_speed.h"

#include <string.h>

#include "needle/bytes.h"
#include "needle/check.h"

#define MIB          (1u << 20)
#define QUICK_MS     100u /* for a MiB; such a peer is never slow */
#define PAUSE_FACTOR 10u  /* so that trying a slow peer again costs a tenth of the time at most */

const struct slow_rule slow_among_equals = {.samples = 2, .factor = 4, .margin_ms = 0, .pause_max_ms = 60000};
const struct slow_rule slow_against_far = {.samples = 3, .factor = 2, .margin_ms = QUICK_MS, .pause_max_ms = 20000};

void peer_speed_note(struct peer_speed *s, uint64_t bytes, uint64_t took_ms)
{
    uint64_t ms_per_mib = took_ms * MIB / max_u64(bytes, MIB);

    memmove(s->ms_per_mib + 1, s->ms_per_mib, sizeof s->ms_per_mib - sizeof *s->ms_per_mib);
    s->ms_per_mib[0] = (uint32_t)min_u64(ms_per_mib, UINT32_MAX);
    if (s->count < PEER_SPEED_SAMPLES_MAX)
        s->count++;
}

uint64_t peer_speed_best_ms(const struct peer_speed *s, const struct slow_rule *rule)
{
    uint64_t best_ms = UINT64_MAX;

    if (s->count < rule->samples)
        return 0;
    for (uint32_t i = 0; i < rule->samples; i++)
        best_ms = min_u64(best_ms, s->ms_per_mib[i]);
    return best_ms;
}

uint64_t peer_speed_worst_ms(const struct peer_speed *s, const struct slow_rule *rule)
{
    uint64_t worst_ms = 0;

    if (s->count < rule->samples)
        return UINT64_MAX;
    for (uint32_t i = 0; i < rule->samples; i++)
        worst_ms = max_u64(worst_ms, s->ms_per_mib[i]);
    return worst_ms;
}

bool slow_rule_applies(const struct slow_rule *rule, uint64_t took_ms, uint64_t other_ms)
{
    if (took_ms <= max_u64(QUICK_MS, rule->margin_ms))
        return false;
    return (took_ms - rule->margin_ms) / rule->factor > other_ms;
}

uint64_t slow_rule_pause_ms(const struct slow_rule *rule, uint64_t took_ms)
{
    return min_u64(PAUSE_FACTOR * took_ms, rule->pause_max_ms);
}
