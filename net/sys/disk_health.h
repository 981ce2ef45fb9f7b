/* The state machine of a disk's health.  disk_monitor.h takes a sample of its I/O at every tick and feeds it in here.
 *
 *   HEALTHY -> STALLED   calls wait, and none of their kind has returned for DISK_STALLED_MS
 *   STALLED -> HEALTHY   one returns
 *   STALLED -> FAILED    none has returned for DISK_FAILED_MS
 *   any     -> FAILED    several probes, writes or flushes in a row have failed
 *   FAILED  -> HEALTHY   it has passed its probes for the hold-down time, or an operator clears it
 *
 * Time is counted in ticks and never read from a clock, so a process that was paused does not blame its disk.  Pure. */
#ifndef DFS_NET_SYS_DISK_HEALTH_H
#define DFS_NET_SYS_DISK_HEALTH_H

#include <stdint.h>

#define DISK_TICK_MS 500u
#define DISK_STALLED_MS 6000u
#define DISK_FAILED_MS 12000u
/* A single call that has waited this long is a stall, even while others return. */
#define DISK_OVERDUE_MS 30000u
#define DISK_PROBE_ERRORS_MAX 3u
#define DISK_IO_ERRORS_MAX 5u
/* The hold-down time doubles whenever the disk fails again within DISK_RELAPSE_MS of its recovery. */
#define DISK_HOLD_DOWN_MIN_MS 3000u
#define DISK_HOLD_DOWN_MAX_MS 300000u
#define DISK_RELAPSE_MS 30000u

enum disk_state { DISK_HEALTHY, DISK_STALLED, DISK_FAILED };
enum disk_io { DISK_IO_METADATA, DISK_IO_WRITE, DISK_IO_FLUSH, DISK_IO_READ, DISK_IO_KINDS };

struct disk_sample {
    struct {
        uint64_t begun, ended;
        uint32_t errors; /* in a row */
    } io[DISK_IO_KINDS]; /* of the server's own work */
    uint64_t oldest;     /* stays the same for as long as an old call has not returned; 0 = there is none */
    struct {
        uint64_t call;   /* number of the call in progress; 0 = none */
        enum disk_io io; /* of that call */
        uint64_t passed; /* probes, in all */
        uint32_t errors; /* probes in a row */
        int error;       /* of the last failure: its errno, and what has failed */
        enum disk_io failed;
    } probe;
};

struct disk_status {
    enum disk_state state;
    enum disk_io io;     /* what hangs or has failed */
    int error;           /* errno of the failure; 0 = a call hangs */
    bool hangs;          /* I/O on the disk is likely to block now */
    int create_error;    /* errno if the last probe lacked permission, space or a descriptor for a new file; else 0 */
    uint32_t recover_ms; /* while a failed disk passes its probes: what is left of the hold-down time; else 0 */
};

/* Zeroed, it is a healthy disk. */
struct disk_health {
    struct disk_status status;
    /* private */
    struct disk_sample last;
    uint64_t io_wait_ms[DISK_IO_KINDS], probe_wait_ms, probe_age_ms, oldest_age_ms;
    uint32_t hold_down_ms, passing_ms, relapse_ms;
};

/* One tick has passed. */
void disk_health_tick(struct disk_health *h, const struct disk_sample *now);
/* Forgets past failures.  A disk that still hangs keeps its state. */
void disk_health_clear(struct disk_health *h);
/* "healthy", "stalled", "failed"; "reads", "flushes" and so on.  Static. */
const char *disk_state_name(enum disk_state state);
const char *disk_io_name(enum disk_io io);

#endif
