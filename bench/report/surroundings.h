/* What stood around a run: which volume servers, how durable they are, what they read from their disks and sent meanwhile, and
 * what was left to be written when it ended.
 *
 * Everything is learnt from outside: the master's list of nodes, /status and /metrics of each, and for those on this machine
 * /proc.  What cannot be learnt is said to be unknown and never fails a run.  Main thread; blocks. */
#ifndef DFS_BENCH_REPORT_SURROUNDINGS_H
#define DFS_BENCH_REPORT_SURROUNDINGS_H

#include <stdint.h>
#include <sys/types.h>

#include "bench/report/run_result.h"
#include "net/addr.h"

#define SURROUNDINGS_SERVERS_MAX 16u
#define SURROUNDINGS_TEXT_MAX 64u
#define SURROUNDINGS_UNKNOWN (-1)
#define SURROUNDINGS_ASK_MS 2000u /* the timeout of a question to a server */

struct surroundings_server {
    struct addr addr;
    bool is_local;
    pid_t pid;          /* 0 = not known */
    int64_t read_bytes; /* of its process from disks, so far; SURROUNDINGS_UNKNOWN */
    int64_t sent_bytes; /* so far; SURROUNDINGS_UNKNOWN */
    bool has_disk;      /* the block device below its first data folder is known */
    unsigned disk_major, disk_minor;
};

struct surroundings {
    struct surroundings_server servers[SURROUNDINGS_SERVERS_MAX];
    uint32_t server_count;
    bool all_local;                          /* and there is one */
    char version[SURROUNDINGS_TEXT_MAX];     /* of the first server that says; "" */
    char durability[SURROUNDINGS_TEXT_MAX];  /* "" = not said; "mixed" = they differ */
    /* Of the phase between surroundings_begin() and surroundings_end(); SURROUNDINGS_UNKNOWN. */
    int64_t disk_read_bytes, sent_bytes;
    int64_t dirty_bytes;                     /* of this machine, at the end; only when a server is on it */
    /* After surroundings_rest(). */
    int64_t dirty_later_bytes;               /* the same when the wait for the disks was over */
    double idle_s;                           /* from its begin until the disks came to rest; unknown: not within the time given */
    bool waited_for_idle;                    /* there was a disk to look at, and time for it */
};

/* Just before a phase: finds the servers and remembers what they have read and sent. */
void surroundings_begin(struct surroundings *s, const char *masters, bool use_public_url);
/* Just after it: what they did meanwhile. */
void surroundings_end(struct surroundings *s);
/* Then, until their disks are at rest, for wait_ms at most; 0 = not at all.  goes_on() is asked several times a second. */
typedef bool surroundings_wait(void *arg, double waited_s);
void surroundings_rest(struct surroundings *s, uint32_t wait_ms, surroundings_wait *goes_on, void *arg);

/* What it found, for the report; the client's own figures in *out are left alone. */
void surroundings_tell(const struct surroundings *s, struct run_resources *out);

/* ---- parts, for tests ---- */

/* The value of a sample without labels in a text of metrics, or SURROUNDINGS_UNKNOWN. */
int64_t surroundings_metric(const char *text, const char *name);
/* The number behind "key:" in a text such as /proc/PID/io or /proc/meminfo, or SURROUNDINGS_UNKNOWN. */
int64_t surroundings_field(const char *text, const char *key);
/* Requests done so far (*done) and under way (*busy) on a device, of /proc/diskstats.  False: not there. */
bool surroundings_disk(const char *text, unsigned major, unsigned minor, uint64_t *done, uint64_t *busy);

#endif
