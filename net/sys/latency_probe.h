/* Measures the two latencies of disk_latency.h under a directory, in which nothing appears or changes.  It runs on the probing
 * thread of a disk monitor. */
#ifndef DFS_NET_SYS_LATENCY_PROBE_H
#define DFS_NET_SYS_LATENCY_PROBE_H

#include "net/sys/disk_health.h"
#include "net/sys/disk_latency.h"

enum latency_result {
    LATENCY_NONE, /* nothing could be measured */
    LATENCY_FAST,
    LATENCY_SLOW,
    LATENCY_BUSY, /* it was slow, but other I/O may have been the cause */
};

/* Zeroed, it is unknown. */
struct latency_verdict {
    enum disk_latency latency;
    bool is_contradicted;    /* by the last result */
    uint32_t steady_results; /* how many results in a row have agreed with it */
};

/* The first result sets the verdict, and two in a row change it.  LATENCY_BUSY counts only as a first result.  Pure. */
void latency_verdict_add(struct latency_verdict *v, enum latency_result result);
/* Returns the time from one routine test to the next, in multiples of the shortest.  Once the verdict is settled, each
 * steady result doubles it, up to `limit`, which is a power of two.  Pure. */
uint32_t latency_verdict_interval(const struct latency_verdict *v, uint32_t limit);

struct latency_probe {
    const char *dir;
    /* Precedes each file call, so that the monitor notices one that hangs.  False ends the test without a result. */
    bool (*on_call)(void *arg, enum disk_io io);
    void *arg;
};

/* Each of these tests blocks for a few tenths of a second on platters.  After any error its result is LATENCY_NONE. */

/* Reads from the directory's volumes.  There is no result if they are too small, or without direct I/O. */
enum latency_result latency_probe_stored_reads(const struct latency_probe *p);
/* Reads from a new file without a name.  There is no result if space is short. */
enum latency_result latency_probe_scratch_reads(const struct latency_probe *p);
/* Overwrites and flushes the first block of the file fd, which is borrowed.  It cannot tell a busy disk from a slow one. */
enum latency_result latency_probe_flushes(const struct latency_probe *p, int fd);

#endif
