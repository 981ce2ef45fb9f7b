/* Reports on the partitions of a service, S3 or `fs`.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_PARTITION_STATUS_H
#define DFS_MASTER_HEALTH_PARTITION_STATUS_H

#include "master/health/cluster_findings.h"
#include "master/journals/partitions.h"
#include "net/health/findings.h"
#include "net/health/own_daemons.h"
#include "net/page/table.h"

/* For each problem, the partition that a finding names.  Zeroed, it has seen none. */
struct worst_partitions {
    struct partition_status unheld; /* one whose lease has ended is preferred */
    struct partition_status waiting, overdue, unreadable, fullest;
    uint32_t held_count, unheld_count, waiting_count, overdue_count, nearly_full_count;
    bool exists[S3_PARTITIONS_LISTED_MAX], is_reported_lost[S3_PARTITIONS_LISTED_MAX];
};

/* The beginning of a sentence about a partition. */
struct partition_subject {
    char text[JOURNAL_NAME_MAX + 64];
};

/* What differs between the findings of the services. */
struct service_wording {
    enum journal_kind journal_kind;
    enum own_daemon gateway;
    enum finding_kind lost_kind, unserved_kind, waiting_kind, sweep_kind;
    struct partition_subject (*subject_of)(const struct partition_status *p);
    const char *other, *others, *contents; /* nouns; the rest are sentences */
    const char *no_gateway, *start_advice, *space_advice;
    const char *while_unheld, *while_waiting, *while_full; /* what clients see */
};

/* Counts the partition, and keeps it for each problem of which it is the worst. */
void worst_partitions_add(struct worst_partitions *w, const struct partition_status *p);

/* Adds the findings about partitions that are lost, unheld, unreadable, waiting, nearly full or behind with their sweep.  Returns
 * the monotonic time since which some partition has had no holder, or 0.  `unheld_since_ms` is the result of the previous check. */
uint64_t check_partitions(const struct cluster_check *check, const struct service_wording *words, const struct worst_partitions *w,
                          uint64_t unheld_since_ms);
/* Appends to f->what how many of `all` affected partitions it has not named. */
void partition_say_others(const struct service_wording *words, uint32_t all, struct finding *f);
/* Adds a finding if open ports bypass the access control of S3, file systems or disks.  check->out must have their summaries. */
void check_open_ports(const struct cluster_check *check);

/* Sets the severity of a table row, and returns the text of its state, which is static or `out`. */
const char *partition_row_state(const struct raft_cluster *raft, const struct partition_status *p, struct table_row *row,
                                char out[VDISK_STATE_MAX]);

#endif
