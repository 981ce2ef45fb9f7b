/* Keeps the times of a peer's latest requests, and compares them with those of others. */
#include "net/load/peer_speed.h"

#include <string.h>

#include "needle/bytes.h"
#include "needle/check.h"

#define MIB          (1u << 20)
#define QUICK_MS     100u /* for a MiB; such a peer is never slow */
#define PAUSE_FACTOR 10u  /* so that trying a slow peer again costs a tenth of the time at most */

const struct slow_rule slow_among_equals = {.samples = 2, .factor = 4, .pause_max_ms = 60000, .kept_ms = UINT32_MAX};
const struct slow_rule slow_against_far = {
    .samples = 3, .factor = 2, .margin_ms = QUICK_MS, .pause_max_ms = 20000, .kept_ms = 30000, .trusts_others = true};

void peer_speed_note_start(struct peer_speed *s, uint64_t now_ms)
{
    s->used_ms = now_ms;
}

void peer_speed_note(struct peer_speed *s, const struct slow_rule *rule, uint64_t bytes, uint64_t took_ms, uint64_t now_ms)
{
    uint64_t ms_per_mib = took_ms * MIB / max_u64(bytes, MIB);

    memmove(s->ms_per_mib + 1, s->ms_per_mib, sizeof s->ms_per_mib - sizeof *s->ms_per_mib);
    s->ms_per_mib[0] = (uint32_t)min_u64(ms_per_mib, UINT32_MAX);
    s->count = now_ms < s->kept_until_ms ? (uint32_t)min_u64(s->count + 1, rule->samples) : 1;
    s->kept_until_ms = now_ms + rule->kept_ms;
    s->used_ms = now_ms;
    s->pause_ms = (uint32_t)min_u64(PAUSE_FACTOR * took_ms, rule->pause_max_ms);
}

/* The shortest or the longest time for a MiB.  With too few samples, it is the shortest or the longest that there can be. */
static uint64_t time_ms(const struct peer_speed *s, const struct slow_rule *rule, bool is_best, uint64_t now_ms)
{
    if (s->count < rule->samples || now_ms >= s->kept_until_ms)
        return is_best ? 0 : UINT64_MAX;
    uint64_t ms = s->ms_per_mib[0];

    for (uint32_t i = 1; i < s->count; i++)
        ms = is_best ? min_u64(ms, s->ms_per_mib[i]) : max_u64(ms, s->ms_per_mib[i]);
    return ms;
}

bool peer_speed_is_avoided(const struct peer_speed *s, const struct slow_rule *rule, const struct peer_speed *const *others,
                           uint32_t count, uint64_t now_ms)
{
    uint64_t best_ms = time_ms(s, rule, true, now_ms);
    uint32_t quicker = 0;

    if (now_ms >= s->used_ms + s->pause_ms)
        return false;
    for (uint32_t i = 0; i < count; i++)
        quicker += others[i] != NULL && slow_rule_applies(rule, best_ms, time_ms(others[i], rule, rule->trusts_others, now_ms));
    return quicker > 0 && 2 * quicker >= count;
}

uint64_t peer_speed_kept_until_ms(const struct peer_speed *s)
{
    return s->kept_until_ms;
}

bool slow_rule_applies(const struct slow_rule *rule, uint64_t took_ms, uint64_t other_ms)
{
    if (took_ms <= max_u64(QUICK_MS, rule->margin_ms))
        return false;
    return (took_ms - rule->margin_ms) / rule->factor > other_ms;
}
