/* The delay of a success is the time by which it has exceeded the usual one. */
#include "net/load/grace.h"

#include "needle/bytes.h"

struct grace_rule {
    uint32_t distance_max_ms, jitter_ms; /* usual is the quickest success, up to that distance, plus the jitter */
    uint32_t factor, max_ms;
    uint32_t kept_sixteenths, lasts_ms; /* what a quick success leaves of the grace, and how long it lasts without any */
};

/* The factor is large because a request may wait for the handshakes of several hops. */
const struct grace_rule grace_for_handshakes = {
    .distance_max_ms = 150, .jitter_ms = 50, .factor = 12, .max_ms = 6000, .kept_sixteenths = 8, .lasts_ms = 15000};
const struct grace_rule grace_for_writes = {.factor = 4, .max_ms = 80000, .kept_sixteenths = 15, .lasts_ms = UINT32_MAX};

void grace_note(struct grace *g, const struct grace_rule *rule, uint64_t took_ms, uint64_t now_ms)
{
    if (g->quickest_ms == 0 || took_ms < g->quickest_ms)
        g->quickest_ms = max_u64(took_ms, 1);
    uint64_t delay_ms = took_ms - min_u64(took_ms, min_u64(g->quickest_ms, rule->distance_max_ms) + rule->jitter_ms);

    g->grace_ms = max_u64(min_u64(rule->factor * delay_ms, rule->max_ms), grace_ms(g, now_ms) * rule->kept_sixteenths / 16);
    g->until_ms = now_ms + rule->lasts_ms;
}

uint64_t grace_ms(const struct grace *g, uint64_t now_ms)
{
    return now_ms < g->until_ms ? g->grace_ms : 0;
}
