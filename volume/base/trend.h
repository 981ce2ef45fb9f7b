/* Trends of a disk: how fast it fills, and whether it is slow.  Zeroed, both are empty.  Pure. */
#ifndef DFS_VOLUME_BASE_TREND_H
#define DFS_VOLUME_BASE_TREND_H

#include <stdint.h>

#define USAGE_HOURS 25u

struct usage_trend {
    struct {
        uint64_t at_s, used_bytes;
    } hours[USAGE_HOURS]; /* the oldest first */
    uint32_t count;
};

/* Records the current usage.  Returns its growth in bytes per day over the last day, or over as much of it as is known; 0 in the
 * first minute. */
uint64_t usage_trend_note(struct usage_trend *t, uint64_t now_s, uint64_t used_bytes);
/* Whether that rate covers at least an hour. */
bool usage_trend_is_sure(const struct usage_trend *t);

#define RECENT_GROWTH_S 5u
#define SPACE_SHORT_S   600u

/* The usage at the beginning of the last two periods of RECENT_GROWTH_S. */
struct recent_growth {
    struct {
        uint64_t at_s, stored_bytes;
    } older, newer;
};

/* Records the bytes that the volumes take.  Returns their growth in bytes per second over the last few seconds. */
uint64_t recent_growth_note(struct recent_growth *g, uint64_t now_s, uint64_t stored_bytes);
/* Whether a disk needs a warning now: the volumes have taken 85 % of the space that they can use; they have taken half, and the
 * rest lasts for less than SPACE_SHORT_S; or other files have left less than a tenth of the disk and less than 1 GiB. */
bool space_is_short(uint64_t total_bytes, uint64_t stored_bytes, uint64_t available_bytes, uint64_t bytes_per_s);
/* Whether such a disk is at risk: less than 16 GiB are available, or they last for less than SPACE_SHORT_S.  A large archive may
 * stay nearly full for years. */
bool space_is_urgent(uint64_t available_bytes, uint64_t bytes_per_s);

struct latency_trend {
    uint64_t count, sum_ns; /* at the last call */
    uint64_t mean_ms;       /* of the last second that was slow */
    uint32_t score, idle_s;
    bool slow;
};

/* Call once a second, with a histogram's totals.  Three seconds with a mean of DISK_SLOW_MS or more make the disk slow, so one
 * spike does not; three fast seconds end that, and so do a few idle ones.  busy: an operation is in progress.  Returns whether the
 * disk is slow. */
bool latency_trend_note(struct latency_trend *p, uint64_t count, uint64_t sum_ns, bool busy);

#endif
