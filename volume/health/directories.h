/* Findings about a data directory: failed, missing, full, filling up or slow.  Belongs to the control loop. */
#ifndef DFS_VOLUME_HEALTH_DIRECTORIES_H
#define DFS_VOLUME_HEALTH_DIRECTORIES_H

#include "net/health/findings.h"
#include "net/sys/disk_health.h"
#include "net/sys/log.h"
#include "volume/base/trend.h"

struct health_sources;

/* Zeroed at first. */
struct dir_health {
    const char *uuid; /* of the directory that the other fields describe */
    struct usage_trend fill;
    struct recent_growth growth;
    uint64_t stored_bytes, garbage_bytes; /* of its volumes; the first includes the second, and the shards */
    struct latency_trend flushes, reads, queue;
    struct log_gate slow_gate;
    bool gone;
    struct disk_status disk;
    uint32_t volumes, sole_volumes; /* sole: they have no other current replica; counted only after a fault */
};

/* Once a second, after shards_check().  Checks dirs[index], and adds its disk to the capacity. */
void dir_check(const struct health_sources *s, uint32_t index, struct dir_health *dirs, struct findings *out);
/* Adds a finding if the server has started without its -journalDir. */
void journal_dir_check(const struct health_sources *s, struct findings *out);
/* Adds a finding for each master or gateway of this process that waits for a disk without a data directory. */
void state_dirs_check(const struct health_sources *s, struct findings *out);

#endif
