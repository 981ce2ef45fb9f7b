/* Estimates the growth of disk usage, and detects sustained high latency. */
#include "volume/base/trend.h"

#include <string.h>

#include "needle/array.h"
#include "net/sys/disk_speed.h"

#define HOUR_S 3600u
/* The space that a server allocates at its start does not count as growth. */
#define SETTLE_S 10u
#define FIRST_RATE_S 60u
#define SHORT_PERCENT 15u
#define SHORT_BYTES (1ull << 30)
#define URGENT_BYTES (16ull << 30)
#define SCORE_SLOW 3u
#define IDLE_S 6u

uint64_t usage_trend_note(struct usage_trend *t, uint64_t now_s, uint64_t used_bytes)
{
    uint64_t span_s;

    if (t->count > 0 && now_s < t->hours[t->count - 1].at_s) /* the clock was set back */
        t->count = 0;
    if (t->count == 0 || now_s - t->hours[t->count - 1].at_s >= HOUR_S) {
        if (t->count == USAGE_HOURS)
            ARRAY_REMOVE(t->hours, t->count, 0);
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

uint64_t recent_growth_note(struct recent_growth *g, uint64_t now_s, uint64_t stored_bytes)
{
    if (now_s < g->newer.at_s || now_s - g->newer.at_s >= RECENT_GROWTH_S) {
        g->older = g->newer;
        g->newer.at_s = now_s;
        g->newer.stored_bytes = stored_bytes;
    }
    if (g->older.at_s == 0 || now_s <= g->older.at_s || stored_bytes <= g->older.stored_bytes)
        return 0;
    return (stored_bytes - g->older.stored_bytes) / (now_s - g->older.at_s);
}

bool space_is_short(uint64_t total_bytes, uint64_t stored_bytes, uint64_t available_bytes, uint64_t bytes_per_s)
{
    return available_bytes < (stored_bytes + available_bytes) / 100 * SHORT_PERCENT ||
           (available_bytes < stored_bytes && available_bytes / SPACE_SHORT_S < bytes_per_s) ||
           (available_bytes < total_bytes / 10 && available_bytes < SHORT_BYTES);
}

bool space_is_urgent(uint64_t available_bytes, uint64_t bytes_per_s)
{
    return available_bytes < URGENT_BYTES || available_bytes / SPACE_SHORT_S < bytes_per_s;
}

bool latency_trend_note(struct latency_trend *p, uint64_t count, uint64_t sum_ns, bool busy)
{
    uint64_t mean_ms;

    if (count == p->count) {
        p->idle_s += !busy && p->idle_s < IDLE_S;
        return p->slow && p->idle_s < IDLE_S;
    }
    mean_ms = (sum_ns - p->sum_ns) / (count - p->count) / 1000000;
    if (mean_ms >= DISK_SLOW_MS) {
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
