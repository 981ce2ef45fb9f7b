/* Groups data directories by disk, and reports the health of each disk. */
#include "volume/engine/store_health.h"

#include "needle/check.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/store_speed.h"

uint32_t store_disk_of(const struct store *s, uint32_t dir_index)
{
    CHECK(dir_index < s->location_count);
    return s->locations[dir_index]->disk;
}

uint64_t store_device_of(const struct store *s, uint32_t dir_index)
{
    CHECK(dir_index < s->location_count);
    return s->locations[dir_index]->dev;
}

int store_monitor_disks(struct store *s)
{
    for (uint32_t i = 0; i < s->location_count; i++) {
        int rc = disk_location_is_released(s->locations[i]) ? 0 : disk_monitor_start(s->locations[i]->monitor);

        if (rc != 0)
            return rc;
        atomic_store(&s->locations[i]->monitored, true);
    }
    return 0;
}

int store_disk_error(struct store *s, uint32_t index)
{
    return disk_monitor_status(s->locations[index]->monitor).error;
}

struct disk_latencies store_disk_latencies(struct store *s, uint32_t index)
{
    return disk_monitor_latencies(s->locations[index]->monitor);
}

enum disk_speed store_disk_speed(struct store *s, uint32_t index)
{
    return disk_monitor_speed(s->locations[index]->monitor);
}

void store_clear_disk(struct store *s, uint32_t index)
{
    disk_monitor_clear(s->locations[index]->monitor);
}
