/* Tells a disk that works but is very slow, so that the leader can do without it while other servers are fast
 * (master/sets/links.h).
 *
 * A tick is blocked if the probe or all pending writes have waited throughout it, or if fewer flushes have ended than were pending
 * at its start, so that a flush takes longer than a tick on average.  A disk becomes slow when half of the last 4 s were blocked,
 * and the probe was affected: one large flush alone delays no client.  It stays slow until no tick has been blocked for 10 s.
 *
 * A shorter flush can still set the pace of all writes.  So ticks are also blocked while each of the probe's last eight flushes has
 * taken DISK_SLOW_MS.  Two such flushes make a disk busy, so equal disks near that limit do not count as a slow and a fast one. */
#ifndef DFS_NET_SYS_DISK_SPEED_H
#define DFS_NET_SYS_DISK_SPEED_H

#include "net/sys/disk_health.h"

/* From this latency on, the status also names a disk as slow. */
#define DISK_SLOW_MS 200u

struct disk_monitor;

enum disk_speed {
    DISK_FAST,
    DISK_BUSY,       /* a tick of the last 4 s was blocked, or some of the probe's flushes were slow */
    DISK_RECOVERING, /* still slow, but not blocked in the last 2 s; equal disks may be fast already when their load has ended */
    DISK_SLOW,
};

/* Zeroed, it is a fast disk. */
struct disk_speed_history {
    enum disk_speed speed;
    uint32_t blocked, probe_blocked; /* private: a bit for each tick, the latest one lowest */
    uint8_t slow_probes;             /* private: the same for each flush of the probe */
    uint64_t flushes_begun;          /* private: until the previous tick */
};

/* Notes the time of one of the probe's flushes.  Pure. */
void disk_speed_note_flush(struct disk_speed_history *s, uint64_t took_ms);
/* Follows each disk_health_tick().  Pure. */
void disk_speed_tick(struct disk_speed_history *s, const struct disk_health *h);
/* The present speed of a monitored disk.  Any thread. */
enum disk_speed disk_monitor_speed(struct disk_monitor *m);

#endif
