/* The counts of clients' requests that servers and gateways report for the charts of the whole cluster.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_TRAFFIC_H
#define DFS_NET_HEALTH_TRAFFIC_H

#include <stdint.h>

/* The interval of the reports. */
#define TRAFFIC_REPORT_S 5u

/* The values are sent. */
enum interface { INTERFACE_BLOBS, INTERFACE_S3, INTERFACE_FS, INTERFACE_NBD, INTERFACES };

/* The reads and writes include those that have failed. */
enum traffic_count {
    TRAFFIC_READ_BYTES,
    TRAFFIC_WRITTEN_BYTES,
    TRAFFIC_READS,
    TRAFFIC_WRITES,
    TRAFFIC_FAILED_READS,
    TRAFFIC_FAILED_WRITES,
    TRAFFIC_COUNTS
};

struct traffic {
    uint64_t count[TRAFFIC_COUNTS];
};

/* Its name in a report, such as "readBytes".  Static. */
const char *traffic_count_name(enum traffic_count count);
/* The increase of each count; 0 for one that has fallen. */
struct traffic traffic_since(const struct traffic *now, const struct traffic *before);
/* Whether all counts are 0. */
bool traffic_is_zero(const struct traffic *t);

/* Adds up the reports of any number of senders in constant memory.  Each report enters the total evenly over the following
 * TRAFFIC_REPORT_S, so that a steady load has a steady rate however often the total is read.  Zeroed, it is empty. */
struct traffic_sum {
    struct traffic total;
    struct traffic due[TRAFFIC_REPORT_S]; /* by the second, modulo their number */
    uint64_t second;                      /* the first that is not in the total */
};

/* Both take the monotonic time.  The total is valid until the next call. */
void traffic_sum_add(struct traffic_sum *s, const struct traffic *increase, uint64_t now_ms);
const struct traffic *traffic_sum_total(struct traffic_sum *s, uint64_t now_ms);

#endif
