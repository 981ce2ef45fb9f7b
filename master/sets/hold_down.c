/* Counts a node's relapses, and derives when it may return. */
#include "master/sets/hold_down.h"

#include "needle/bytes.h"

bool hold_down_may_relapse(const struct hold_down *h, uint64_t now_ms)
{
    return h->failed_ms != 0 && now_ms < h->until_ms + HOLD_DOWN_RELAPSE_MS;
}

bool hold_down_has_settled(const struct hold_down *h, uint64_t now_ms)
{
    return !h->is_failing && now_ms + h->time_ms >= h->until_ms + HOLD_DOWN_SETTLE_MS;
}

static void begin_failure(struct hold_down *h, uint64_t now_ms)
{
    if (!hold_down_may_relapse(h, now_ms))
        h->time_ms = 0;
    else if (now_ms >= h->until_ms)
        h->time_ms = (uint32_t)min_u64(max_u64(2ull * h->time_ms, HOLD_DOWN_MIN_MS), HOLD_DOWN_MAX_MS);
    h->failed_ms = now_ms;
}

void hold_down_note(struct hold_down *h, bool is_failing, uint64_t now_ms)
{
    if (!h->is_failing && h->failed_ms != 0 && h->time_ms == 0 && !hold_down_has_settled(h, now_ms))
        return;
    if (is_failing && !h->is_failing)
        begin_failure(h, now_ms);
    if (is_failing || h->is_failing)
        h->until_ms = now_ms + h->time_ms;
    h->is_failing = is_failing;
}

bool hold_down_is_on(const struct hold_down *h, uint64_t now_ms)
{
    return now_ms < h->until_ms;
}

void hold_down_end(struct hold_down *h, uint64_t now_ms)
{
    h->until_ms = min_u64(h->until_ms, now_ms);
}
