/* The file systems in a cluster's health report: their totals, and the first few of them.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_FS_SUMMARY_H
#define DFS_NET_HEALTH_FS_SUMMARY_H

#include <stdint.h>

#include "net/cluster/journal_register.h"

#define FILE_SYSTEMS_LISTED_MAX 10u
#define FS_SUMMARY_TEXT_MAX     512u

struct fs_status {
    uint32_t partition;
    char holder[ADDR_TEXT_MAX];
    struct fs_report report;
    uint64_t pinned_bytes; /* a lower bound on what only its snapshots and other pins keep */
};

/* Zeroed, it describes a cluster that has never run a gateway for file systems. */
struct fs_summary {
    char collection[JOURNAL_NAME_MAX];
    uint32_t gateways;                        /* that are running */
    uint32_t partitions;                      /* that exist, including partition 0 and those of removed file systems */
    uint32_t held, waiting, overdue, counted; /* how many of those are in each state */
    uint32_t count, full, pinned; /* file systems in the counted partitions; those near a quota; those with snapshots or pins */
    uint64_t bytes, files, trash_bytes, trash_files, pinned_bytes, mounts; /* their sums */
    uint32_t listed;
    struct fs_status list[FILE_SYSTEMS_LISTED_MAX]; /* by name */
    uint64_t unheld_since_ms;                       /* only on the leader: since when some partition has had no holder; or 0 */
};

/* Whether a file system has used at least FS_FULL_PERCENT of its quota of bytes or of files. */
bool fs_is_nearly_full(const struct fs_report *r);
/* Lists the subvolume if it is among the fullest. */
void fullest_subvolumes_add(struct fullest_subvolumes *all, const struct subvolume_usage *s);
/* Counts the file system, and lists it if it is among the first. */
void fs_summary_add(struct fs_summary *s, const struct fs_status *fs);
/* Sentences with the gateways and the totals.  Returns out. */
const char *fs_summary_describe(const struct fs_summary *s, char out[FS_SUMMARY_TEXT_MAX]);
/* "3 files, 1.2 GiB of 10 GiB, 2 mounts".  Returns out. */
const char *fs_usage_describe(const struct fs_report *r, char out[FS_SUMMARY_TEXT_MAX]);

#endif
