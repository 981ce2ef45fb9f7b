/* The S3 service in a cluster's health report.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_S3_SUMMARY_H
#define DFS_NET_HEALTH_S3_SUMMARY_H

#include <stdint.h>

#include "net/cluster/journal_register.h"

#define S3_HOLDERS_LISTED_MAX 16u
#define S3_PARTITIONS_LISTED_MAX 256u
#define S3_SUMMARY_TEXT_MAX 512u

struct s3_holder_status {
    char address[ADDR_TEXT_MAX];    /* of its peer port */
    char endpoint[S3_ENDPOINT_MAX]; /* "" if it is not known yet */
};

/* Zeroed, it describes a cluster without S3. */
struct s3_summary {
    char collection[JOURNAL_NAME_MAX];
    uint32_t gateways;   /* that are running */
    uint32_t configured; /* the number of partitions, which are created when they are first used; 0: not known */
    uint32_t partitions; /* that exist */
    uint32_t held, waiting, overdue, counted; /* how many of those are in each state; `totals` covers the counted ones */
    uint32_t pinned; /* held partitions in which a backup or a check keeps the content of purged objects; its size is not known */
    struct s3_totals totals;
    uint32_t listed;
    struct s3_holder_status holders[S3_HOLDERS_LISTED_MAX];
    uint8_t holder_of[S3_PARTITIONS_LISTED_MAX]; /* by partition: 1 + its index in `holders`; 0: it has no listed holder */
    uint64_t unheld_since_ms;                    /* only on the leader: since when some partition has had no holder; or 0 */
};

/* The number of partitions that holders[index] holds. */
uint32_t s3_summary_held_by(const struct s3_summary *s, uint32_t index);
/* Sentences with the gateways, the partitions and the totals.  Returns out. */
const char *s3_summary_describe(const struct s3_summary *s, char out[S3_SUMMARY_TEXT_MAX]);

#endif
