#include "master/group/caution.h"

#include "net/sys/clock.h"

void caution_apply(struct agreed_ids *ids)
{
    const uint64_t year_2024_s = 1704067200, now_s = clock_wall_s();
    uint64_t by_clock = 1 + (now_s > year_2024_s ? (now_s - year_2024_s) * CAUTION_KEYS_A_SECOND : 0);

    if (ids->key_ceiling < by_clock)
        ids->key_ceiling = by_clock;
    if (ids->key_ceiling < UINT64_MAX - CAUTION_KEY_SKIP)
        ids->key_ceiling += CAUTION_KEY_SKIP;
    if (ids->max_volume_id < UINT32_MAX - CAUTION_VOLUME_SKIP)
        ids->max_volume_id += CAUTION_VOLUME_SKIP;
    ids->servers = CAUTION_SERVERS_UNKNOWN;
    ids->unsure = true;
}
