/* What a journal's root says about its snapshot plans, and what its register repeats.  With it the masters report a missed
 * snapshot, and a gateway finds the idle disks that need one, without reading a root.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_PLAN_SUMMARY_H
#define DFS_NET_CLUSTER_PLAN_SUMMARY_H

#include <stdint.h>

#define PLAN_TEXT_MAX       72u
/* Pins that keep less than this are not worth a warning, or the loss of a snapshot. */
#define PLAN_KEPT_BYTES_MIN ((uint64_t)1 << 20)

/* Why a snapshot that is due is not being taken.  The values are stored. */
enum plan_obstacle { PLAN_UNHINDERED, PLAN_AT_LIMIT, PLAN_LACKS_SPACE, PLAN_OBSTACLES };

/* Zeroed, there is no plan.  The times are Unix times. */
struct plan_summary {
    uint32_t count;
    uint32_t obstacle;         /* an enum plan_obstacle */
    uint64_t due_s;            /* of the next snapshot, or of the oldest that is still missing; 0 while all plans are paused */
    uint64_t from_s, review_s; /* the holder has nothing to do from the first time until just before the second */
    bool drops_when_full;      /* one of the plans does */
    char first[PLAN_TEXT_MAX]; /* the first plan, as an operator writes it */
};

/* Whether the plans need a holder at that time, which may have jumped back. */
static inline bool plan_summary_needs_review(const struct plan_summary *s, uint64_t now_s)
{
    return s->count != 0 && (now_s < s->from_s || now_s >= s->review_s);
}

/* For how long a snapshot has been due, or 0. */
static inline uint64_t plan_summary_overdue_s(const struct plan_summary *s, uint64_t now_s)
{
    return s->due_s != 0 && now_s > s->due_s ? now_s - s->due_s : 0;
}

#endif
