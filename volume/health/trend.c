/* Estimates the growth of disk usage, and detects sustained high latency. */
#include "volume/health/trend.h"

#include <string.h>

#define HOUR_S 3600u
/* The space that a server allocates at its start does not count as growth. */
#define SETTLE_S 10u
#define FIRST_RATE_S 60u
#define SCORE_SLOW 3u
#define IDLE_S 6u

uint64_t usage_trend_note(struct usage_trend *t, uint64_t now_s, uint64_t used_bytes)
{
    uint64_t span_s;

    if (t->count > 0 && now_s < t->hours[t->count - 1].at_s) /* the clock was set back */
        t->count = 0;
    if (t->count == 0 || now_s - t->hours[t->count - 1].at_s >= HOUR_S) {
        if (t->count == USAGE_HOURS)
            memmove(t->hours, t->hours + 1, --t->count * sizeof *t->hours);
        t->hours[t->count].at_s = now_s;
        t->hours[t->count++].used_bytes = used_bytes;
    }
    span_s = now_s - t->hours[0].at_s;
    if (span_s < SETTLE_S)
        t->hours[0].used_bytes = used_bytes;
    if (span_s < FIRST_RATE_S || used_bytes <= t->hours[0].used_bytes)
        return 0;
    return (used_bytes - t->hours[0].used_bytes) * HOUR_S / span_s * 24;
}

bool usage_trend_is_sure(const struct usage_trend *t)
{
    return t->count > 1;
}

bool latency_trend_note(struct latency_trend *p, uint64_t count, uint64_t sum_ns, bool busy)
{
    uint64_t mean_ms;

    if (count == p->count) {
        p->idle_s += !busy && p->idle_s < IDLE_S;
        return p->slow && p->idle_s < IDLE_S;
    }
    mean_ms = (sum_ns - p->sum_ns) / (count - p->count) / 1000000;
    if (mean_ms >= LATENCY_SLOW_MS) {
        p->mean_ms = mean_ms;
        p->score += p->score < SCORE_SLOW;
    } else {
        p->score = p->score > 0 && p->idle_s < IDLE_S ? p->score - 1 : 0;
    }
    p->slow = p->score == SCORE_SLOW || (p->slow && p->score > 0);
    p->count = count;
    p->sum_ns = sum_ns;
    p->idle_s = 0;
    return p->slow;
}
