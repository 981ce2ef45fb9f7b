/* Reports how fast the disks of a store respond, as measured by the monitor of each data directory (net/sys/disk_monitor.h). */
#ifndef DFS_VOLUME_ENGINE_STORE_SPEED_H
#define DFS_VOLUME_ENGINE_STORE_SPEED_H

#include "net/sys/disk_latency.h"
#include "net/sys/disk_speed.h"

struct store;

/* Returns the speed of the disk that has the data directory with that index.  Any thread. */
enum disk_speed store_disk_speed(struct store *s, uint32_t index);
/* Returns the recent latencies of the same disk, as disk_monitor_latencies() reports them.  Any thread. */
struct disk_latencies store_disk_latencies(struct store *s, uint32_t index);

#endif
