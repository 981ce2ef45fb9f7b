/* Skips keys and volume ids ahead after a loss of state. */
#include "master/raft/safety_margin.h"

#include "net/sys/clock.h"

void safety_margin_skip(struct fsm_ids *ids)
{
    const uint64_t year_2024_s = 1704067200, now_s = clock_wall_s();
    uint64_t by_clock = 1 + (now_s > year_2024_s ? (now_s - year_2024_s) * MARGIN_KEYS_PER_SECOND : 0);

    if (ids->key_high_water < by_clock)
        ids->key_high_water = by_clock;
    if (ids->key_high_water < UINT64_MAX - MARGIN_KEY_SKIP)
        ids->key_high_water += MARGIN_KEY_SKIP;
    if (ids->max_volume_id < UINT32_MAX - MARGIN_VOLUME_SKIP)
        ids->max_volume_id += MARGIN_VOLUME_SKIP;
}

void safety_margin_apply(struct fsm_ids *ids)
{
    safety_margin_skip(ids);
    ids->servers = MARGIN_SERVERS_UNKNOWN;
    ids->unconfirmed = true;
}
