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
const struct slow_rule slow_among_servers = {
    .samples = 4, .confirm_ms = 8000, .factor = 4, .pause_min_ms = 60000, .pause_max_ms = 60000, .kept_ms = 600000};

static bool is_slow_beside(const struct slow_rule *rule, uint64_t took_ms, uint64_t other_ms)
{
    return took_ms > max_u64(QUICK_MS, rule->margin_ms) && (took_ms - rule->margin_ms) / rule->factor > other_ms;
}

void peer_speed_note_start(struct peer_speed *s, uint64_t now_ms)
{
    s->used_ms = now_ms;
}

void peer_speed_note(struct peer_speed *s, const struct slow_rule *rule, uint64_t bytes, uint64_t took_ms, uint64_t now_ms)
{
    uint64_t ms_per_mib = took_ms * MIB / max_u64(bytes, MIB);

    if (now_ms >= s->kept_until_ms)
        *s = (struct peer_speed){.first_ms = now_ms};
    memmove(s->ms_per_mib + 1, s->ms_per_mib, sizeof s->ms_per_mib - sizeof *s->ms_per_mib);
    s->ms_per_mib[0] = (uint32_t)min_u64(ms_per_mib, UINT32_MAX);
    s->count = (uint32_t)min_u64(s->count + 1, rule->samples);
    s->kept_until_ms = now_ms + rule->kept_ms;
    s->used_ms = now_ms;
    s->pause_ms = (uint32_t)min_u64(max_u64(PAUSE_FACTOR * took_ms, rule->pause_min_ms), rule->pause_max_ms);
}

void peer_speed_note_beside(struct peer_speed *s, const struct slow_rule *rule, uint32_t took_ms, const uint32_t *other_ms,
                            uint64_t now_ms)
{
    if (!is_slow_beside(rule, took_ms, other_ms != NULL ? *other_ms : 0))
        *s = (struct peer_speed){0};
    else if (other_ms != NULL)
        peer_speed_note(s, rule, MIB, took_ms, now_ms);
}

static bool has_enough_samples(const struct peer_speed *s, const struct slow_rule *rule, uint64_t now_ms)
{
    return s->count >= rule->samples && s->used_ms >= s->first_ms + rule->confirm_ms && now_ms < s->kept_until_ms;
}

/* The shortest or the longest time for a MiB.  With too few samples, it is the shortest or the longest that there can be. */
static uint64_t time_ms(const struct peer_speed *s, const struct slow_rule *rule, bool is_best, uint64_t now_ms)
{
    if (!has_enough_samples(s, rule, now_ms))
        return is_best ? 0 : UINT64_MAX;
    uint64_t ms = s->ms_per_mib[0];

    for (uint32_t i = 1; i < s->count; i++)
        ms = is_best ? min_u64(ms, s->ms_per_mib[i]) : max_u64(ms, s->ms_per_mib[i]);
    return ms;
}

bool peer_speed_is_slow(const struct peer_speed *s, const struct slow_rule *rule, const struct peer_speed *const *others,
                        uint32_t count, uint64_t now_ms)
{
    uint64_t best_ms = time_ms(s, rule, true, now_ms);
    uint32_t quicker = 0;

    if (others == NULL)
        return has_enough_samples(s, rule, now_ms);
    for (uint32_t i = 0; i < count; i++)
        quicker += others[i] != NULL && is_slow_beside(rule, best_ms, time_ms(others[i], rule, rule->trusts_others, now_ms));
    return quicker > 0 && 2 * quicker >= count;
}

bool peer_speed_is_avoided(const struct peer_speed *s, const struct slow_rule *rule, const struct peer_speed *const *others,
                           uint32_t count, uint64_t now_ms)
{
    return now_ms < s->used_ms + s->pause_ms && peer_speed_is_slow(s, rule, others, count, now_ms);
}

uint64_t peer_speed_kept_until_ms(const struct peer_speed *s)
{
    return s->kept_until_ms;
}
