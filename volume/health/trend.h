/* What a disk's figures come to over time: how fast it fills, and whether it is slow.  Zeroed, both know nothing.  Pure. */
#ifndef DFS_VOLUME_HEALTH_TREND_H
#define DFS_VOLUME_HEALTH_TREND_H

#include <stdbool.h>
#include <stdint.h>

#define USAGE_HOURS     25u
/* A mean time of flushes, of reads or in the queue from which on a disk is slow. */
#define LATENCY_SLOW_MS 200u

struct usage_trend {
    struct {
        uint64_t at_s, used_bytes;
    } hours[USAGE_HOURS]; /* the oldest first */
    uint32_t count;
};

/* Notes how much is used now.  Returns the bytes a day by which that has grown over the last day, or over as much of it as is
 * known; 0 in the first minute. */
uint64_t usage_trend_note(struct usage_trend *t, uint64_t now_s, uint64_t used_bytes);
/* Whether that rate is of an hour at least. */
bool usage_trend_is_sure(const struct usage_trend *t);

struct pace {
    uint64_t count, sum_ns; /* at the last look */
    uint64_t mean_ms;       /* of the last second that was slow */
    uint32_t score, idle_s;
    bool slow;
};

/* Once a second, with a histogram's totals.  Three slow seconds make it slow, so one hiccup does not; three fast ones end that, and
 * so do a few without work.  busy: something is under way.  Returns whether it is slow. */
bool latency_trend_note(struct pace *p, uint64_t count, uint64_t sum_ns, bool busy);

#endif
