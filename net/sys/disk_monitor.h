/* Watches the disk under one directory, by a periodic probe and by the outcome of the I/O that its user reports.  disk_health.h has
 * the rules.
 *
 * The probe writes one block of a file without a name, flushes it, drops it from the page cache and reads it back.  Nothing
 * appears or changes in the directory.  A lack of space, memory, descriptors or permission is no failure of the disk.  The probe
 * also creates a second such file, and reports in `create_error` if that is not possible.
 *
 * A monitor has two threads: one probes and may hang with the disk, the other evaluates and makes no file call. */
#ifndef DFS_NET_SYS_DISK_MONITOR_H
#define DFS_NET_SYS_DISK_MONITOR_H

#include <stddef.h>

#include "net/sys/disk_health.h"
#include "net/sys/disk_latency.h"

#define DISK_PROBE_EVERY_MS 2000u
#define DISK_STATUS_TEXT_MAX 128u

struct disk_monitor;

struct disk_monitor_options {
    const char *dir;              /* borrowed for the life of the monitor */
    bool read_only;               /* the probe only asks the file system about the directory */
    bool measures_latencies;      /* those that are not given */
    struct disk_latencies given;
    void (*on_change)(void *arg); /* `state` has changed; on any thread, and must not block.  May be NULL. */
    void *arg;
};

/* Its disk counts as healthy until it is started.  DFS_ENOMEM. */
int disk_monitor_new(const struct disk_monitor_options *o, struct disk_monitor **out);
/* Starts the threads.  DFS_ENOTHREAD. */
int disk_monitor_start(struct disk_monitor *m);
/* Ends the threads, and closes the file of the probe.  Blocks for as long as a probe hangs. */
void disk_monitor_stop(struct disk_monitor *m);
/* Stops it first.  NULL is allowed. */
void disk_monitor_free(struct disk_monitor *m);

/* ---- any thread; none of these blocks ---- */
/* Put these around a short piece of I/O.  rc is its result, of which only DFS_EIO counts as an error; it is returned, and errno is
 * kept.  m may be NULL. */
struct disk_call {
    struct disk_monitor *monitor;
    enum disk_io io;
    unsigned phase;
};
struct disk_call disk_call_begin(struct disk_monitor *m, enum disk_io io);
int disk_call_end(struct disk_call call, int rc);

/* As of the last tick. */
struct disk_status disk_monitor_status(struct disk_monitor *m);
/* Fields of that status, without a lock. */
enum disk_state disk_monitor_state(const struct disk_monitor *m);
bool disk_monitor_hangs(const struct disk_monitor *m);
/* Whether a call of its user has waited throughout the last tick. */
bool disk_monitor_has_old_call(struct disk_monitor *m);
/* A latency that was not given is unknown until it has been measured, and can change later.  Takes no lock. */
struct disk_latencies disk_monitor_latencies(const struct disk_monitor *m);
/* The operator declares that the disk works: see disk_health_clear().  New failures count as before. */
void disk_monitor_clear(struct disk_monitor *m);
/* Whether the disk of any monitor in this process hangs. */
bool disk_monitor_any_hangs(void);

/* Describes an unhealthy disk: "flushes are hanging", "writes fail with Input/output error".  Returns out. */
const char *disk_status_text(const struct disk_status *s, char out[DISK_STATUS_TEXT_MAX]);

#endif
