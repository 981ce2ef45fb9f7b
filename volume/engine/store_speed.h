/* How fast the disks of a store respond. */
#ifndef DFS_VOLUME_ENGINE_STORE_SPEED_H
#define DFS_VOLUME_ENGINE_STORE_SPEED_H

#include "net/sys/disk_latency.h"
#include "net/sys/disk_speed.h"

struct store;

/* For the data directory with that index.  Any thread. */
enum disk_speed store_disk_speed(struct store *s, uint32_t index);
/* Likewise; see disk_monitor_latencies(). */
struct disk_latencies store_disk_latencies(struct store *s, uint32_t index);

#endif
