/* Findings on a data folder: failed, gone, full, filling up, slow.  Control loop. */
#ifndef DFS_VOLUME_HEALTH_DIRECTORIES_H
#define DFS_VOLUME_HEALTH_DIRECTORIES_H

#include "net/health/findings.h"
#include "net/sys/disk_health.h"
#include "net/sys/log.h"
#include "volume/health/trend.h"

struct health_sources;

/* Zeroed at first. */
struct dir_health {
    struct usage_trend fill;
    struct pace flushes, reads, queue;
    struct log_gate slow_gate;
    bool gone;
    struct disk_status disk;
    uint32_t volumes, sole_volumes; /* sole: counted when it is gone or its disk is not healthy; they have no other current copy */
};

/* Once a second, after volumes_check().  Also adds its disk to the capacity. */
void dir_examine(const struct health_sources *s, uint32_t index, struct dir_health *h, struct findings *out);

#endif
