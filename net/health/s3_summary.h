/* The S3 service in a cluster's health report.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_S3_SUMMARY_H
#define DFS_NET_HEALTH_S3_SUMMARY_H

#include <stdint.h>

#include "net/cluster/journal_register.h"

#define S3_HOLDERS_LISTED_MAX 16u
#define S3_PARTITIONS_LISTED_MAX 256u
#define S3_SUMMARY_TEXT_MAX 512u
#define S3_SUMMARY_QUEUES_MAX    32u
#define S3_QUEUE_LATE_MS         60000u /* a longer lag is a finding */
#define S3_QUEUE_HELD            "held since the restore" /* the masters recognize this error, so it must not change */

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
    uint32_t pinned; /* held partitions in which a backup or a check keeps the content of purged objects */
    uint64_t pinned_bytes; /* a lower bound on what only those pins keep */
    struct s3_totals totals;
    uint32_t queues, queues_listed;
    struct s3_queue queue_total, queue_list[S3_SUMMARY_QUEUES_MAX]; /* as in struct s3_queues */
    uint32_t listed;
    struct s3_holder_status holders[S3_HOLDERS_LISTED_MAX];
    uint8_t holder_of[S3_PARTITIONS_LISTED_MAX]; /* by partition: 1 + its index in `holders`; 0: it has no listed holder */
    uint64_t unheld_since_ms;                    /* only on the leader: since when some partition has had no holder; or 0 */
};

/* Without old versions and delete markers. */
static inline uint64_t s3_current_objects(const struct s3_totals *t)
{
    return t->objects - min_u64(t->objects, t->old_objects);
}

/* The number of partitions that holders[index] holds. */
uint32_t s3_summary_held_by(const struct s3_summary *s, uint32_t index);
/* Sentences with the gateways, the partitions and the totals.  Returns out. */
const char *s3_summary_describe(const struct s3_summary *s, char out[S3_SUMMARY_TEXT_MAX]);
/* Counts a queue in a total. */
void s3_queue_add(struct s3_queue *total, const struct s3_queue *q);
/* Inserts a queue into a list of at most `max`, in which those that most need attention come first.  The queue of a
 * deleted bucket and that of a new one with its name become one entry. */
void s3_queue_offer(struct s3_queue *list, uint32_t *listed, uint32_t max, const struct s3_queue *q);
/* Whether its events are late, rejected or newly lost. */
bool s3_queue_is_in_trouble(const struct s3_queue *q);
/* Its length, lag, losses and last error, without a full stop.  Returns out. */
const char *s3_queue_describe(const struct s3_queue *q, char out[S3_SUMMARY_TEXT_MAX]);

#endif
